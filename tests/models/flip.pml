/* The flip of docs/design/rebalance.md. A directory has its home on brick 0, and one name. That name's authority is brick 1 in odd
 * epochs and brick 2 in even ones. Clients remove the name and make it again, by any epoch that a brick has ever had.
 *
 * Checked: every lookup that is served gives the newest change, and all members have one epoch whenever the mover rests. */

#define RULE_REFUSE_OLDER 17       /* A brick refuses an older epoch than its own. */
#define RULE_DELAY_NEWER 18        /* While it holds the directory, a brick delays lookups of a newer epoch. */
#define RULE_HOME_GRANT 19         /* A client believes a brick outside the set only while it has home's grant. */
#define RULE_LOG_SWEEP 20          /* The removal of an obsolete stub is held and logged like a client's change. */
#define RULE_ADD_BEFORE_EPOCH 21   /* A brick adds the names of subdirectories before it takes the epoch. */
#define RULE_REMOVE_AFTER_EPOCH 22 /* It removes those that it loses after it has taken the epoch. */

#define MOVERS 1
#define STORE_FIELDS byte epoch; byte entry  /* the object that the name leads to, or 0 */
#define copy_fields(to, source) to.epoch = source.epoch; to.entry = source.entry
#include "attempt_state.pml"

#define HOME 0
#define authority(e) (2 - (e) % 2)
/* The name is absent after every second change, and leads to a new object after the others. */
#define object(v) ((v) % 2 -> 0 : (v) / 2 + 1)

bool subdirectory;  /* the name is that of a directory, and changes its authority only after the commit */
bool outsider;      /* brick 1 is not in the set, and hears nothing of the flip */
byte newest = 1;    /* the highest epoch that a client can know */

inline start() {
  if
  :: skip
  :: subdirectory = true
  :: outsider = true; version = 1
  fi;
  printf("subdirectory=%d outsider=%d\n", subdirectory, outsider);
  live[0].epoch = 1;
  live[1].epoch = 1;
  live[2].epoch = 1;
  live[1].entry = object(version)
}

#define member(b) (!outsider || (b) != 1)
#define has_work(m) (live[HOME].epoch < (outsider -> 2 : 3))
#define subject_of(m) (live[HOME].epoch + 1)
#define PARTICIPANTS (outsider -> ALL - only(1) : ALL)
#define WATCHED(m) (PARTICIPANTS - only(HOME))
#define COLLECTED(m) WATCHED(m)
#define SOURCE(m) only((outsider -> HOME : authority(mover[m].subject - 1)))  /* home lacks the name, as an outsider does */
#define TARGET(m) only(authority(mover[m].subject))
#define GOAL (live[HOME].epoch == 3 && mover[0].step == IDLE && version == changes_max)

inline read(b) {
  if
  :: !is_late -> mover[0].value = live[b].entry
  :: else
  fi
}

inline prepare(b) {
  if
  :: !subdirectory && live[b].entry != request.value -> live[b].entry = request.value; written(b)
  :: else
  fi
}

inline collect(b) {
  mover[0].outdated = mover[0].outdated || logged[b] && !is_late;
  logged[b] = false
}

inline check(b) {
  skip
}

inline discard(b) {
  skip
}

inline take_epoch(b) {
  if
  :: live[b].epoch < request.subject ->
    live[b].epoch = request.subject;
    newest = (newest < request.subject -> request.subject : newest);
    written(b)
  :: else
  fi
}

/* A restart may find any prefix of these changes, and then serves lookups of the epoch that it finds. */
inline apply(b) {
  if
  :: subdirectory && b == authority(request.subject) && (live[b].epoch < request.subject || !rule(RULE_REPEAT_DOES_NOTHING)) ->
    if
    :: !rule(RULE_ADD_BEFORE_EPOCH) -> take_epoch(b)
    :: else
    fi;
    if
    :: !live[b].entry && request.value -> live[b].entry = request.value; written(b)
    :: else
    fi
  :: else
  fi;
  if
  :: rule(RULE_REMOVE_AFTER_EPOCH) -> take_epoch(b)
  :: else
  fi;
  if
  :: subdirectory && b == authority(request.subject - 1) && live[b].entry -> live[b].entry = 0; written(b)
  :: else
  fi;
  take_epoch(b)
}

/* A brick that does not hold the directory takes a newer record from the client, and then serves it. */
#define admits(e, b) \
  (e == live[b].epoch || e < live[b].epoch && !rule(RULE_REFUSE_OLDER) || e > live[b].epoch && (!gated[b] || !rule(RULE_DELAY_NEWER)))
/* Home's hold recalls its grants, and home grants nothing until the release. */
#define believed(e) (!gated[HOME] && live[HOME].epoch == e || !rule(RULE_HOME_GRANT))
#define looks_up(e) (e <= newest && (member(authority(e)) -> admits(e, authority(e)) : believed(e)))
#define may_change(e) (version < changes_max && member(authority(e)) && looks_up(e) && takes_changes(authority(e)))
#define may_sweep(b) (!subdirectory && live[b].entry && authority(live[b].epoch) != b && (!gated[b] || !rule(RULE_LOG_SWEEP)))

inline clients() {
  if
  :: if
    :: may_change(1) || may_change(3) -> i = 1
    :: may_change(2) -> i = 2
    fi;
    version++;
    live[i].entry = object(version);
    client_changed(i)
  :: if  /* the brick's own mover removes an obsolete stub */
    :: may_sweep(1) -> i = 1
    :: may_sweep(2) -> i = 2
    fi;
    printf("brick %d: sweeps\n", i);
    live[i].entry = 0;
    if
    :: rule(RULE_LOG_SWEEP) -> log_change(i)
    :: else
    fi;
    written(i)
  fi
}

inline invariants() {
  for (i : 1 .. 3) {
    assert(!looks_up(i) || live[authority(i)].entry == object(version))
  }
  for (i : 1 .. 2) {
    assert(mover[0].step != IDLE || !member(i) || live[i].epoch == live[HOME].epoch)
  }
}

#include "attempt_steps.pml"
