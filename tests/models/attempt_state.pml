/* The state of the two-phase commit of docs/design/rebalance.md, which flip.pml and move.pml share. attempt_steps.pml has its steps.
 * The including model defines MOVERS, STORE_FIELDS and copy_fields() first. Mover m runs in the process of brick m. */

/* The rules. check_model.py takes out each in turn, and expects a counterexample. */
#define RULE_HOLD_REFUSES 1        /* A brick refuses changes of what it holds. */
#define RULE_LOG_CHANGES 2         /* What clients change during the prepare step is prepared again. */
#define RULE_LAST_CLAIM 3          /* Steps other than apply are taken only from the session that has claimed last. */
#define RULE_FORGET_CLAIMS 4       /* A restart forgets the claims together with the change logs. */
#define RULE_KEEP_HOLDS 5          /* Holds survive a restart. */
#define RULE_ATTEMPT_ID 6          /* An apply step runs only under the hold of its own attempt. */
#define RULE_APPLY_ALL_FIRST 7     /* No participant is released before all have applied. */
#define RULE_REPLAY 8              /* Recovery repeats the steps of the journal. */
#define RULE_REPEAT_DOES_NOTHING 9 /* A repeated apply step does nothing, even if clients have worked since the release. */
#define RULE_SYNC_HOLD 10          /* A hold is on the disk before it is acknowledged. */
#define RULE_SYNC_PREPARED 11      /* Stubs and copies are on the disk before the commit. */
#define RULE_SYNC_JOURNAL 12       /* The journal is on the disk before the first apply step. */
#define RULE_SYNC_APPLY 13         /* An apply step is on the disk before it is acknowledged. */
#define RULE_SYNC_RELEASE 14       /* A release is on the disk before it is acknowledged. */
#define RULE_SYNC_BEFORE_REPLAY 15 /* Recovery syncs the journal that it finds: its writer may have died before the sync. */
#define RULE_SYNC_REPEATED 16      /* A step that finds its work done syncs all the same. */

/* Read from the environment at the start, so that one verifier serves all runs. */
byte without;  /* the rule that is taken out, or 0 */
byte faults;   /* kills, power failures, lost sessions and damaged copies that may still happen */
byte attempts_max;
byte changes_max;
bool witness;  /* fail at the goal, to show that the model reaches it */
#define rule(name) (without != name)

#define BRICKS 3
#define ALL 7
#define only(b) (1 << (b))

/* RECOVER is the claim with which a recovery begins. COLLECT fetches the change logs. */
mtype = { IDLE, CLAIM, WATCH, READ, WRITE, HOLD, COLLECT, CHECK, COMMIT, APPLY, RELEASE, RECOVER };
mtype = { DONE, UNFINISHED, REFUSED };

typedef Store {
  byte hold;     /* the attempt whose hold is recorded */
  byte holder;   /* its mover */
  byte journal;  /* the committed attempt of this brick's mover */
  byte journal_subject;
  byte journal_value;
  byte changes;  /* for the checks only: how many changes of clients this brick has made */
  STORE_FIELDS
};
Store live[BRICKS];  /* what the brick's process reads */
Store disk[BRICKS];  /* what a power failure leaves */

/* In a brick's memory. */
bool gated[BRICKS];
bool watching[BRICKS];
bool logged[BRICKS];

typedef Mover {
  mtype step = IDLE;
  byte todo;     /* the bricks that have yet to answer this step */
  byte claims;   /* the bricks at which its present session has claimed last */
  byte attempt;
  byte subject;  /* what the attempt is about: the new epoch, or the file's name */
  byte value;    /* what it has read */
  bool has_begun;
  bool holding;
  bool outdated  /* `value` has changed since */
};
Mover mover[MOVERS];
byte attempts;

typedef Request {
  mtype step;  /* 0: there is none */
  byte from;
  byte brick;
  byte attempt;
  byte subject;
  byte value;
  bool claimed  /* its session is the last that has claimed at the brick */
};
Request late;  /* sent in a session that has ended, and still under way */

/* For the checks only: the number of the newest change that clients may expect to see. */
byte version;

/* These are zero between two transitions. */
Request request;
mtype reply;
bool is_late;
bool wrote;
bool must_sync;
byte restarting;  /* a set of bricks */
byte i;

inline copy_store(to, source) {
  d_step {
    to.hold = source.hold;
    to.holder = source.holder;
    to.journal = source.journal;
    to.journal_subject = source.journal_subject;
    to.journal_value = source.journal_value;
    to.changes = source.changes;
    copy_fields(to, source)
  }
}

inline sync(b) {
  copy_store(disk[b], live[b])
}

/* Follows each change. The disk may catch up after any of them, so a power failure loses any suffix of the unsynced ones. */
inline written(b) {
  wrote = true;
  if
  :: faults > 0
  :: sync(b)
  fi
}

inline log_change(b) {
  logged[b] = logged[b] || watching[b]
}

#define takes_changes(b) (!gated[b] || !rule(RULE_HOLD_REFUSES))

/* Follows a client's change. It is not synced. */
inline client_changed(b) {
  printf("client: change %d at brick %d\n", version, b);
  live[b].changes++;
  if
  :: rule(RULE_LOG_CHANGES) -> log_change(b)
  :: else
  fi;
  written(b)
}
