/* The move of docs/design/rebalance.md. One file goes from brick 0 to brick 1 and back, each time by the mover of the brick that it
 * leaves. Brick 2 is the authority of its name. Clients write to whichever copy serves them, however old their knowledge is. One client
 * renames the file.
 *
 * Checked: at most one copy serves, it has the newest write, the name leads to it, and no unused copy stays. */

#define RULE_VERIFY 17        /* The copy is verified before the commit. */
#define RULE_CHECK_NAMES 18   /* Under the holds, the mover checks that the name is unchanged and not marked. */
#define RULE_COMPARE_BRICK 19 /* A rename's mark compares the file's brick as well as its id. */

#define MOVERS 2
/* `file` and `copy` are contents, or 0. `copy` lies in .voldfs. `path` is the name under which `file` lies. The rest is the stub. */
#define STORE_FIELDS byte file; byte copy; bit path; bit name; bit leads_to; bool marked
#define copy_fields(to, source) \
  to.file = source.file; to.copy = source.copy; to.path = source.path; \
  to.name = source.name; to.leads_to = source.leads_to; to.marked = source.marked
#include "attempt_state.pml"

#define AUTHORITY 2
#define stub live[AUTHORITY]
#define content(v) ((v) + 1)
#define DAMAGED 255

mtype = { LOOK, MARK, NAME, PATH, FINISH, RENAMED };
bool renames;  /* a bound, from the environment */
mtype rename_step = LOOK;
bit seen;  /* the brick that the rename has looked up */

inline start() {
  c_code { now.renames = atoi(getenv("RENAMES")); };
  live[0].file = content(0)
}

#define serves(b) (live[b].file && !gated[b])
#define has_work(m) serves(m)
#define subject_of(m) live[m].path
#define PARTICIPANTS ALL
#define WATCHED(m) only(m)
#define COLLECTED(m) (only(m) | only(AUTHORITY))
#define SOURCE(m) only(m)
#define TARGET(m) only(1 - m)
/* Brick 1 has taken a write and given the file back, and all is at rest. */
#define GOAL (live[1].changes && serves(0) && rename_step == RENAMED && mover[0].step == IDLE && mover[1].step == IDLE)

inline read(b) {
  if
  :: !is_late -> mover[b].value = live[b].file
  :: else
  fi
}

inline prepare(b) {
  if
  :: live[b].copy = request.value
  :: faults > 0 -> faults--; printf("brick %d: the copy is damaged\n", b); live[b].copy = DAMAGED
  fi;
  written(b)
}

#define name_unchanged(b) \
  (b == AUTHORITY -> stub.name == request.subject && stub.leads_to == request.from && !stub.marked : live[b].path == request.subject)

inline collect(b) {
  mover[request.from].outdated = mover[request.from].outdated || logged[b] && !is_late;
  logged[b] = false;
  reply = (name_unchanged(b) || !rule(RULE_CHECK_NAMES) -> DONE : REFUSED)
}

inline check(b) {
  reply = (live[b].copy == request.value || !rule(RULE_VERIFY) -> DONE : REFUSED)
}

inline discard(b) {
  if
  :: b != request.from && live[b].copy -> live[b].copy = 0; written(b)
  :: else
  fi
}

/* The target renames its copy, so a repeated step finds none. The authority changes only a stub that still leads to the source. */
inline apply(b) {
  if
  :: b == 1 - request.from && live[b].copy ->
    live[b].file = live[b].copy;
    live[b].path = request.subject;
    live[b].copy = 0;
    written(b)
  :: b == AUTHORITY && (stub.name == request.subject && stub.leads_to == request.from || !rule(RULE_REPEAT_DOES_NOTHING)) ->
    stub.name = request.subject;
    stub.leads_to = 1 - request.from;
    written(b)
  :: b == request.from && live[b].file -> live[b].file = 0; live[b].path = 0; written(b)
  :: else
  fi
}

/* Each step is synced: what a power failure does to a rename is not the subject here. */
inline rename() {
  if
  :: rename_step == LOOK && renames && !gated[AUTHORITY] -> seen = stub.leads_to; rename_step = MARK
  :: rename_step == MARK && takes_changes(AUTHORITY) ->
    if
    :: seen == stub.leads_to || !rule(RULE_COMPARE_BRICK) -> stub.marked = true; sync(AUTHORITY); rename_step = NAME
    :: else -> seen = 0; rename_step = LOOK
    fi
  :: rename_step == NAME && takes_changes(AUTHORITY) -> stub.name = 1; stub.leads_to = seen; sync(AUTHORITY); rename_step = PATH
  :: rename_step == PATH && takes_changes(seen) -> live[seen].path = live[seen].file != 0; sync(seen); seen = 0; rename_step = FINISH
  :: rename_step == FINISH && takes_changes(AUTHORITY) -> stub.marked = false; sync(AUTHORITY); rename_step = RENAMED
  fi;
  printf("client: the rename goes on to ");
  printm(rename_step);
  printf("\n")
}

#define may_write(b) (version < changes_max && live[b].file && takes_changes(b))

inline clients() {
  if
  :: if
    :: may_write(0) -> i = 0
    :: may_write(1) -> i = 1
    fi;
    version++;
    live[i].file = content(version);
    client_changed(i)
  :: rename()
  fi
}

inline invariants() {
  assert(!(serves(0) && serves(1)));
  for (i : 0 .. 1) {
    assert(!serves(i) || live[i].file == content(version));
    assert(!live[i].copy || mover[1 - i].step != IDLE)
  }
  i = stub.leads_to;
  assert(gated[AUTHORITY] || gated[i] || live[i].file && (stub.marked || live[i].path == stub.name))
}

#include "attempt_steps.pml"
