/* The view protocol of docs/design/views.md, with an abstract stream and heal.
 *
 * Any replica may stand at any time, which covers every outcome of the pre-vote, resignations and restarts. A request
 * that was ever sent may arrive at any later time, again, or never. A reply counts from when it is made, and its
 * receiver may act on it at any later time. A lease lasts as long as it can: until a voter has waited it out. */

/* The rules. check_model.py takes out each in turn, and expects a counterexample. */
#define RULE_COMMIT 1           /* An update is acknowledged only when all replicas in sync have it. */
#define RULE_LEASE 2            /* Nothing is served without a lease. */
#define RULE_WAIT_FOR_ADDED 3   /* The primary waits for a replica from the proposal of its addition on. */
#define RULE_WAIT_FOR_REMOVED 4 /* It waits for a replica until its removal is committed. */
#define RULE_HEAL_FIRST 5       /* Only a healed replica is added. */
#define RULE_SUCCESSION 6       /* A candidate is in sync in the view that it continues. */
#define RULE_DIRECTION 7        /* Heal changes only a replica that a committed view excludes. */
#define RULE_FENCE 8            /* Stream and heal are accepted only for the promised term. */
#define RULE_NEWEST_VIEW 9      /* The promise of a voter with a newer view does not count. */
#define RULE_REFUSE_OLDER 10    /* A voter refuses views and leases below its promise. */
#define RULE_ONE_PROMISE 11     /* A term is promised to one candidate. */
#define RULE_BOUND 12           /* A voter promises nothing while its grant may last. */
#define RULE_BOUND_AT_START 13  /* That holds across its restart. */
#define RULE_MAJORITY 14        /* Half of the voters cannot elect, so one of two cannot. */
#define RULE_ALONE_IS_QUORUM 15 /* The only replica in sync elects itself only if it is a write quorum. */
#define RULE_JOINT 16           /* Voters change through a joint view. */
#define RULE_JOINT_LEASE 17     /* The lease follows the voters of the committed view. */
#define RULE_ONE_AT_A_TIME 18   /* A view is proposed only when the one before is committed in this term. */
#define RULE_STORE_FIRST 19     /* A primary stores a view before it sends it. */
#define RULE_SYNC_PROMISE 20    /* A promise is on the disk before it is reported. */
#define RULE_SYNC_VIEW 21       /* So is a view. */
#define RULE_NEW_BOOT 22        /* A primary that has lost its cache changes the boot id. */

/* Read from the environment at the start. */
byte without;
byte replicas;  /* up to 4 */
byte faults;    /* kills and power losses that may still happen */
byte elections; /* candidacies, up to 3 */
byte changes;   /* proposals that may still be made, up to 3 */
bool witness;
#define rule(name) (without != name)

/* Sets of replicas are bit masks. */
#define only(r) (1 << (r))
#define has(set, r) (((set) >> (r)) & 1)
#define count(set) (has(set, 0) + has(set, 1) + has(set, 2) + has(set, 3))
#define EVERYBODY (only(replicas) - 1)

/* A candidacy, and the term as primary that may follow. Number 0 is that of the first primary. */
mtype = { STANDS, LEADS, OVER };
typedef Attempt {
  mtype phase;
  byte term, owner;
  byte newest;    /* its last view; while it stands, the one that it continues */
  byte committed; /* a view, or 0 */
  byte agreed;    /* who has promised; later, who has stored `newest` */
  byte grants;    /* whose grant of the lease still lasts */
}
Attempt attempt[4];
byte attempts = 1;

/* All views ever made, from index 1 on. */
typedef View { byte maker, in_sync, voters, old_voters, boot }
View view[14];
byte last_view = 1;
#define term_of(v) attempt[view[v].maker].term
#define stamp(v) (term_of(v) * 16 + (v))

byte promised[4], stored[4];
byte forgetful;  /* who does not know of its last grant */
byte complete;   /* who has the last acknowledged update */
byte lost_cache;
byte last_boot;  /* under which that update was acknowledged */
byte chosen = 1; /* the newest view that a primary has seen committed */
byte won = 1;    /* the terms that have had a primary, as a mask */

/* The parameters of a step: a replica, an attempt, and a view or a set. Zero between steps. */
byte r, a, x;
hidden byte i, awaited;

#define half(voters, set) (2 * count((voters) & (set)) >= count(voters))
#define most(voters, set) (!(voters) || 2 * count((voters) & (set)) >= count(voters) + rule(RULE_MAJORITY))
#define writes(v, set) (half(view[v].voters, set) && half(view[v].old_voters, set))
#define alone(v, c) (view[v].in_sync == only(c) && (writes(v, only(c)) || !rule(RULE_ALONE_IS_QUORUM)))
#define elects(v, c, set) (alone(v, c) || (most(view[v].voters, set) && most(view[v].old_voters, set)))

#define A attempt[a]
#define LEASE_VIEW (rule(RULE_JOINT_LEASE) -> A.committed : 1)
#define SERVES (A.committed && (writes(LEASE_VIEW, A.grants | only(A.owner)) || !rule(RULE_LEASE)))
#define MAY_PROPOSE (A.phase == LEADS && (A.committed == A.newest || !rule(RULE_ONE_AT_A_TIME)))
#define MAY_CHANGE (MAY_PROPOSE && changes && !view[A.newest].old_voters)
#define follows(r) (promised[r] == A.term || !rule(RULE_FENCE))
#define applies(r) (!has(awaited, r) || (follows(r) && !has(lost_cache, r)))

inline step_down() {
  for (i : 0 .. attempts - 1) {
    if
    :: attempt[i].owner == r ->
      attempt[i].phase = OVER;
      attempt[i].newest = 0; attempt[i].committed = 0; attempt[i].agreed = 0; attempt[i].grants = 0
    :: else
    fi
  }
}

/* Replica r waits until it is free, and promises the term of attempt a. */
inline promise() {
  step_down();
  if
  :: rule(RULE_BOUND) && !has(forgetful, r) -> for (i : 0 .. attempts - 1) { attempt[i].grants = attempt[i].grants & ~only(r) }
  :: else
  fi;
  promised[r] = A.term;
  if
  :: A.phase == STANDS && (stamp(stored[r]) <= stamp(A.newest) || !rule(RULE_NEWEST_VIEW)) -> A.agreed = A.agreed | only(r)
  :: else
  fi
}

/* Replica r takes view x from attempt a, and grants the lease. */
inline take_view() {
  step_down();
  promised[r] = (A.term > promised[r] -> A.term : promised[r]);
  stored[r] = (stamp(x) > stamp(stored[r]) -> x : stored[r]);
  A.grants = A.grants | (A.phase == LEADS) << r;
  A.agreed = A.agreed | (x == A.newest && x != A.committed) << r
}

/* Attempt a makes a copy of its newest view, for the caller to change. */
inline propose() {
  last_view++;
  view[last_view].maker = a;
  view[last_view].in_sync = view[A.newest].in_sync;
  view[last_view].voters = view[A.newest].voters;
  view[last_view].old_voters = view[A.newest].old_voters;
  view[last_view].boot = view[A.newest].boot;
  A.newest = last_view;
  A.agreed = only(A.owner);
  stored[A.owner] = (rule(RULE_STORE_FIRST) -> last_view : stored[A.owner])
}

inline win() {
  assert(!has(won, A.term));
  won = won | only(A.term);
  A.phase = LEADS;
  propose();
  view[last_view].boot = (has(lost_cache, A.owner) && rule(RULE_NEW_BOOT) -> a : view[last_view].boot)
}

inline commit() {
  A.committed = A.newest;
  A.agreed = 0;
  stored[A.owner] = A.newest;
  lost_cache = lost_cache & ~only(A.owner);
  chosen = (stamp(A.newest) > stamp(chosen) -> A.newest : chosen)
}

/* Attempt a answers a read, and acknowledges an update if it can. */
inline serve() {
  assert(won >> A.term == 1);  /* no later primary has been elected */
  assert(has(complete, A.owner) || view[A.committed].boot != last_boot);
  assert(!(witness && A.owner != 0 && view[A.committed].voters != view[1].voters));
  if
  :: !rule(RULE_COMMIT) -> awaited = only(A.owner)
  :: !rule(RULE_WAIT_FOR_ADDED) -> awaited = view[A.committed].in_sync
  :: !rule(RULE_WAIT_FOR_REMOVED) -> awaited = view[A.newest].in_sync
  :: else -> awaited = view[A.committed].in_sync | view[A.newest].in_sync
  fi;
  if
  :: applies(0) && applies(1) && applies(2) && applies(3) -> complete = awaited; last_boot = view[A.committed].boot
  :: else
  fi
}

inline heal_and_add() {
  if
  :: rule(RULE_HEAL_FIRST) ->
    complete = complete & ~only(r) | has(complete, A.owner) << r;
    lost_cache = lost_cache & ~only(r)
  :: else
  fi;
  propose();
  view[last_view].in_sync = view[last_view].in_sync | only(r)
}

inline restart() {
  faults--;
  step_down();
  forgetful = forgetful | (!rule(RULE_BOUND_AT_START)) << r
}

inline lose_power() {
  complete = complete & ~only(r);
  lost_cache = lost_cache | only(r);
  promised[r] = (rule(RULE_SYNC_PROMISE) -> promised[r] : term_of(stored[r]));
  stored[r] = (rule(RULE_SYNC_VIEW) -> stored[r] : 1)
}

inline step_of_replica() {
  if
  :: attempts <= elections ->
    select(x : 1 .. last_view);
    if
    :: stamp(x) >= stamp(stored[r]) && (has(view[x].in_sync, r) || !rule(RULE_SUCCESSION)) ->
      a = attempts;
      A.term = (promised[r] > term_of(x) -> promised[r] : term_of(x)) + 1;
      do :: A.term < attempts -> A.term++ :: break od;
      printf("%d stands for term %d from view %d\n", r, A.term, x);
      d_step { A.phase = STANDS; A.owner = r; A.newest = x; promise(); attempts++ }
    :: else
    fi
  :: select(a : 0 .. attempts - 1);
    if
    :: d_step { a && r != A.owner && A.term >= promised[r] + rule(RULE_ONE_PROMISE) -> promise(); printf("%d promises term %d to %d\n", r, A.term, A.owner) }
    :: else
    fi
  :: select(x : 1 .. last_view);
    a = view[x].maker;
    if
    :: d_step { r != A.owner && (A.term >= promised[r] || !rule(RULE_REFUSE_OLDER)) -> take_view(); printf("%d takes view %d\n", r, x) }
    :: else
    fi
  :: d_step { faults -> restart(); printf("%d is killed\n", r) }
  :: d_step { faults -> restart(); lose_power(); printf("%d loses power\n", r) }
  fi
}

inline step_of_attempt() {
  if
  :: d_step { A.phase == STANDS && elects(A.newest, A.owner, A.agreed) -> win(); printf("%d wins with view %d\n", A.owner, last_view) }
  :: d_step { A.phase == LEADS && writes(A.newest, A.agreed) -> commit(); printf("view %d is committed\n", A.newest) }
  :: d_step { SERVES -> printf("%d serves\n", A.owner); serve() }
  :: d_step { MAY_PROPOSE && view[A.newest].old_voters -> propose(); view[last_view].old_voters = 0; printf("view %d ends the change\n", last_view) }
  :: MAY_CHANGE ->
    /* The new voters are the first x replicas, or the last x. */
    select(x : 1 .. replicas);
    if
    :: x = only(x) - 1
    :: x < replicas -> x = (only(x) - 1) << (replicas - x)
    fi;
    if
    :: d_step { x != view[A.newest].voters ->
        changes--;
        propose();
        view[last_view].old_voters = (rule(RULE_JOINT) -> view[last_view].voters : 0);
        view[last_view].voters = x;
        printf("view %d of %d has the voters %d\n", last_view, A.owner, x)
      }
    :: else
    fi
  :: A.committed ->
    select(r : 0 .. replicas - 1);
    if
    :: d_step { MAY_CHANGE && r != A.owner && has(view[A.newest].in_sync, r) ->
        changes--;
        propose();
        view[last_view].in_sync = view[last_view].in_sync & ~only(r);
        printf("view %d of %d removes %d\n", last_view, A.owner, r)
      }
    :: follows(r) && !has(view[A.newest].in_sync, r) && (!has(view[A.committed].in_sync, r) || !rule(RULE_DIRECTION)) ->
      printf("%d heals %d\n", A.owner, r);
      assert(!has(view[chosen].in_sync, r));  /* heal would destroy a copy that the set counts on */
      if
      :: d_step { MAY_CHANGE -> changes--; heal_and_add(); printf("view %d adds it\n", last_view) }
      :: else
      fi
    :: else
    fi
  :: else
  fi
}

active proctype set() {
  atomic {
    c_code {
      now.without = atoi(getenv("WITHOUT"));
      now.replicas = atoi(getenv("REPLICAS"));
      now.faults = atoi(getenv("FAULTS"));
      now.elections = atoi(getenv("ATTEMPTS"));
      now.changes = atoi(getenv("CHANGES"));
      now.witness = atoi(getenv("WITNESS"));
    };
    /* Replica 0 leads. The first x replicas vote, and the first r are in sync. */
    select(x : 1 .. replicas);
    x = replicas + 1 - x;  /* the most first, where counterexamples are found soonest */
    select(r : 1 .. replicas);
    printf("%d voters, %d in sync\n", x, r);
    view[1].voters = only(x) - 1;
    view[1].in_sync = only(r) - 1;
    complete = view[1].in_sync;
    A.phase = LEADS; A.newest = 1; A.committed = 1; A.grants = EVERYBODY - 1;
    for (r : 0 .. replicas - 1) { stored[r] = 1 };
    r = 0; x = 0
  }
  do
  :: atomic { r = 0; select(r : 0 .. replicas - 1); step_of_replica(); r = 0; a = 0; x = 0 }
  :: atomic { a = 0; select(a : 0 .. attempts - 1); step_of_attempt(); r = 0; a = 0; x = 0 }
  od
}
