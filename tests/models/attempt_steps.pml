/* The steps of the two-phase commit, its recovery, and the faults. One transition is one request, one fault or one action of a client.
 * A brick serves the requests of movers one at a time.
 *
 * The including model defines:
 *   start()                       the first state
 *   has_work(m), subject_of(m)    whether mover m begins an attempt, and about what
 *   PARTICIPANTS, WATCHED(m), COLLECTED(m), SOURCE(m), TARGET(m)    the sets of bricks that get each step
 *   read(b), prepare(b), collect(b), check(b), apply(b), discard(b) its part of serving `request`
 *   clients()                     a choice of what clients do
 *   invariants(), GOAL */

inline copy_request(to, source) {
  d_step {
    to.step = source.step;
    to.from = source.from;
    to.brick = source.brick;
    to.attempt = source.attempt;
    to.subject = source.subject;
    to.value = source.value;
    to.claimed = source.claimed
  }
}

inline clear_request(r) {
  d_step { r.step = 0; r.from = 0; r.brick = 0; r.attempt = 0; r.subject = 0; r.value = 0; r.claimed = false }
}

/* The brick. */

inline remove_hold(b) {
  live[b].hold = 0;
  live[b].holder = 0;
  written(b)
}

/* Takes two transitions, so that clients can work between the opening of the gates and the removal of the record. */
inline release(b) {
  if
  :: gated[b] && live[b].holder == request.from -> gated[b] = false; reply = UNFINISHED
  :: else ->
    if
    :: WATCHED(request.from) & only(b) -> watching[b] = false; logged[b] = false
    :: else
    fi;
    if
    :: live[b].hold && live[b].holder == request.from -> remove_hold(b)
    :: else
    fi;
    discard(b);
    must_sync = rule(RULE_SYNC_RELEASE) && (wrote || rule(RULE_SYNC_REPEATED))
  fi
}

/* A mover counts a refused apply step as done: only a release can have ended the hold. */
inline apply_under_hold(b) {
  if
  :: gated[b] && (live[b].hold == request.attempt || !rule(RULE_ATTEMPT_ID)) ->
    apply(b);
    must_sync = rule(RULE_SYNC_APPLY) && (wrote || rule(RULE_SYNC_REPEATED));
    if
    :: !rule(RULE_APPLY_ALL_FIRST) -> gated[b] = false
    :: else
    fi
  :: else
  fi
}

inline claim(b) {
  if
  :: is_late -> mover[request.from].claims = mover[request.from].claims & ~only(b)
  :: else ->
    mover[request.from].claims = mover[request.from].claims | only(b);
    late.claimed = late.claimed && !(late.from == request.from && late.brick == b)
  fi
}

inline serve(b) {
  printf("mover %d: ", request.from);
  printm(request.step);
  printf(" at brick %d, attempt=%d late=%d\n", b, request.attempt, is_late);
  reply = DONE;
  if
  :: request.step == CLAIM || request.step == RECOVER -> claim(b)
  :: request.step == APPLY -> apply_under_hold(b)
  :: request.step == COMMIT ->
    live[b].journal = request.attempt;
    live[b].journal_subject = request.subject;
    live[b].journal_value = request.value;
    written(b);
    must_sync = rule(RULE_SYNC_JOURNAL)
  :: else ->
    if
    :: !request.claimed && (!is_late || rule(RULE_LAST_CLAIM)) -> reply = REFUSED
    :: else ->
      if
      :: request.step == WATCH -> watching[b] = true; logged[b] = false
      :: request.step == READ -> read(b)
      :: request.step == WRITE -> prepare(b)
      :: request.step == HOLD && live[b].hold -> reply = REFUSED  /* until the other attempt's record is gone */
      :: request.step == HOLD && !live[b].hold ->
        gated[b] = true;
        live[b].hold = request.attempt;
        live[b].holder = request.from;
        written(b);
        must_sync = rule(RULE_SYNC_HOLD)
      :: request.step == COLLECT -> collect(b)
      :: request.step == CHECK -> check(b); must_sync = rule(RULE_SYNC_PREPARED)
      :: request.step == RELEASE -> release(b)
      fi
    fi
  fi;
  if
  :: must_sync -> sync(b)
  :: must_sync && wrote && faults > 0 -> faults--; restarting = only(b); reply = REFUSED
  :: else
  fi
}

/* The mover. */

inline enter(m, next, bricks) {
  mover[m].step = next;
  mover[m].todo = bricks
}

inline forget_attempt(m) {
  mover[m].attempt = 0;
  mover[m].subject = 0;
  mover[m].value = 0;
  mover[m].holding = false;
  mover[m].outdated = false
}

/* Each recovery has a new session. */
inline recover(m) {
  d_step { forget_attempt(m); mover[m].claims = 0; enter(m, RECOVER, PARTICIPANTS) }
}

inline clear_journal(m) {
  if
  :: live[m].journal -> live[m].journal = 0; live[m].journal_subject = 0; live[m].journal_value = 0; written(m)
  :: else
  fi
}

inline replay(m) {
  if
  :: live[m].journal && rule(RULE_REPLAY) ->
    if
    :: rule(RULE_SYNC_BEFORE_REPLAY) -> sync(m)
    :: else
    fi;
    mover[m].attempt = live[m].journal;
    mover[m].subject = live[m].journal_subject;
    mover[m].value = live[m].journal_value;
    enter(m, APPLY, PARTICIPANTS)
  :: else -> enter(m, RELEASE, PARTICIPANTS)
  fi
}

/* Only the target syncs in the check step. A design in which more bricks sync has fewer behaviours. */
inline advance(m) {
  if
  :: mover[m].step == CLAIM -> enter(m, WATCH, WATCHED(m))
  :: mover[m].step == WATCH -> enter(m, READ, SOURCE(m))
  :: mover[m].step == READ -> mover[m].outdated = false; enter(m, WRITE, TARGET(m))
  :: mover[m].step == WRITE && !mover[m].holding -> enter(m, HOLD, PARTICIPANTS)
  :: mover[m].step == HOLD -> mover[m].holding = true; enter(m, COLLECT, COLLECTED(m))
  :: mover[m].step == COLLECT && mover[m].outdated -> enter(m, READ, SOURCE(m))
  :: mover[m].step == COLLECT && !mover[m].outdated || mover[m].step == WRITE && mover[m].holding -> enter(m, CHECK, TARGET(m))
  :: mover[m].step == CHECK -> enter(m, COMMIT, only(m))
  :: mover[m].step == COMMIT -> enter(m, APPLY, PARTICIPANTS)
  :: mover[m].step == APPLY ->
    if  /* the journal may be cleared before or after the release */
    :: clear_journal(m)
    :: skip
    fi;
    forget_attempt(m);
    enter(m, RELEASE, PARTICIPANTS)
  :: mover[m].step == RELEASE -> clear_journal(m); mover[m].claims = 0; enter(m, IDLE, 0)
  :: mover[m].step == RECOVER -> replay(m)
  fi
}

inline take_reply(m) {
  if
  :: reply == REFUSED -> printf("mover %d: error\n", m); recover(m)
  :: reply == UNFINISHED
  :: reply == DONE ->
    mover[m].todo = mover[m].todo & ~only(request.brick);
    if
    :: mover[m].todo == 0 -> advance(m)
    :: else
    fi
  fi
}

/* Holds, apply steps and releases reach the bricks in any order, the other steps in the order of the bricks. */
#define any_order(m) (mover[m].step == HOLD || mover[m].step == APPLY || mover[m].step == RELEASE)
#define may_send(m, b) ((mover[m].todo & only(b)) && (any_order(m) || !(mover[m].todo & (only(b) - 1))))

inline send(m) {
  if
  :: may_send(m, 0) -> request.brick = 0
  :: may_send(m, 1) -> request.brick = 1
  :: may_send(m, 2) -> request.brick = 2
  fi;
  d_step {
    request.step = mover[m].step;
    request.from = m;
    request.attempt = mover[m].attempt;
    request.subject = mover[m].subject;
    request.value = mover[m].value;
    request.claimed = (mover[m].claims & only(request.brick)) != 0
  }
}

inline act(m) {
  if
  :: mover[m].step == IDLE && attempts < attempts_max && has_work(m) ->
    attempts++;
    mover[m].has_begun = true;
    mover[m].attempt = attempts;
    mover[m].subject = subject_of(m);
    enter(m, CLAIM, PARTICIPANTS)
  :: send(m)
  fi
}

/* The faults. */

/* The mover loses its session or dies with its brick, while `request` is under way. */
inline delay_request() {
  printf("mover %d: its session ends\n", request.from);
  faults--;
  copy_request(late, request);
  i = request.from;
  recover(i);
  if
  :: restarting = only(request.from)
  :: skip
  fi
}

inline restart(b) {
  if
  :: printf("brick %d: killed\n", b)
  :: printf("brick %d: power failure\n", b);
    version = version - (live[b].changes - disk[b].changes);
    copy_store(live[b], disk[b])
  fi;
  d_step {
    gated[b] = live[b].hold && rule(RULE_KEEP_HOLDS);
    watching[b] = false;
    logged[b] = false;
    if
    :: rule(RULE_FORGET_CLAIMS) ->
      mover[0].claims = mover[0].claims & ~only(b);
      mover[MOVERS - 1].claims = mover[MOVERS - 1].claims & ~only(b)
    :: else
    fi;
    if
    :: late.brick == b -> clear_request(late)
    :: else
    fi;
    if
    :: b < MOVERS && mover[b].has_begun -> recover(b)  /* otherwise it would find nothing */
    :: else
    fi
  }
}

/* A session that has ended never claims again, and a hold that is off the disk never returns. */
#define certainly_refused(r) \
  (r.step == APPLY -> rule(RULE_ATTEMPT_ID) && live[r.brick].hold != r.attempt && disk[r.brick].hold != r.attempt \
                    : rule(RULE_LAST_CLAIM) && r.step != CLAIM && r.step != RECOVER && !r.claimed)

inline end_transition() {
  d_step {
    if
    :: late.step && certainly_refused(late) -> clear_request(late)  /* saves states */
    :: late.step == CLAIM || late.step == RECOVER -> late.step = CLAIM; late.attempt = 0; late.subject = 0; late.claimed = false
    :: else
    fi;
    invariants();
    for (i : 0 .. BRICKS - 1) {
      assert(!live[i].hold || mover[live[i].holder].step != IDLE);  /* no hold is left behind */
      if
      :: faults == 0 -> sync(i)  /* merges states that nothing can tell apart any more */
      :: else
      fi
    }
    assert(!(witness && GOAL));
    clear_request(request);
    reply = 0;
    is_late = false;
    wrote = false;
    must_sync = false;
    restarting = 0;
    i = 0
  }
}

active proctype volume() {
  atomic {
    c_code {
      now.without = atoi(getenv("WITHOUT"));
      now.faults = atoi(getenv("FAULTS"));
      now.attempts_max = atoi(getenv("ATTEMPTS"));
      now.changes_max = atoi(getenv("CHANGES"));
      now.witness = atoi(getenv("WITNESS"));
    };
    start();
    sync(0);
    sync(1);
    sync(2)
  }
end:
  do
  :: atomic {
      if
      :: act(0)
#if MOVERS > 1
      :: act(1)
#endif
      :: late.step -> copy_request(request, late); clear_request(late); is_late = true
      :: clients()
      :: faults > 0 ->
        faults--;
        if
        :: restarting = only(0)
        :: restarting = only(1)
        :: restarting = only(2)
        fi
      fi;
      if
      :: request.step && request.step != COMMIT && !is_late && !late.step && faults > 0 -> delay_request()
      :: request.step ->
        i = request.brick;
        serve(i);
        if
        :: is_late && reply == UNFINISHED -> copy_request(late, request)
        :: !is_late -> i = request.from; take_reply(i)
        :: else
        fi
      :: else
      fi;
      if
      :: restarting -> i = restarting >> 1; restart(i)
      :: else
      fi;
      end_transition()
    }
  od
}
