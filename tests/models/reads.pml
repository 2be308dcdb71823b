/* The local reads of docs/design/local-reads.md. One file has a primary, a secondary that lags as it likes, and a mount beside that
 * secondary. A third replica is always in sync. Contents are numbered in the order of their writes.
 *
 * Checked: a local read returns a content that was the committed one at some time during the read. */

#define RULE_POSITION 1      /* The secondary has applied the grant's index. */
#define RULE_TERM 2          /* It has done so in the grant's term. */
#define RULE_EXACT 3         /* It follows a stream, so no heal is running. */
#define RULE_SAME_STREAM 4   /* After the read it still follows the same stream. */
#define RULE_RECALL_FIRST 5  /* A change waits until the grant is given back or has run out. */
#define RULE_NO_CHANGE 6     /* Nothing is granted between that recall and the change. */
#define RULE_COMMIT 7        /* The reply with the grant waits for the commit. */
#define RULE_CHECK_AFTER 8   /* The mount looks at its grant after the read. */
#define RULE_GRACE 9         /* A new primary changes nothing while an earlier grant may hold. */

#define rule(name) (without != name)
#define GARBAGE 255

byte without, faults, reads, changes; /* bounds, from the environment */
bool witness;

typedef Copy { byte term, index, content };
Copy primary, secondary, granted;
byte stream[8];                       /* the content at each index, as the primary knows it */
byte term_at[8];
byte committed;                       /* an index */
byte written;                         /* the newest content */
bool in_sync = true, healing, changing, in_grace;
bool is_recorded, holds;              /* the grant, at the primary and at the mount */

mtype = { IDLE, SENT, CHECKED, READ, ANSWERED };
mtype step = IDLE;
byte allowed, got;                    /* a bit for each content that the read may return */
bool stream_broke;

#define follows (!healing && secondary.index <= primary.index && term_at[secondary.index] == secondary.term)
#define has_version ((!rule(RULE_POSITION) || secondary.index >= granted.index) && \
                     (!rule(RULE_TERM) || secondary.term == granted.term) && (!rule(RULE_EXACT) || !healing))

inline append(value) {
  primary.index++; primary.content = value; stream[primary.index] = value; term_at[primary.index] = primary.term
}

inline end_read() { step = IDLE; allowed = 0; got = 0; stream_broke = false }

active proctype site() {
  c_code {
    now.without = atoi(getenv("WITHOUT"));
    now.faults = atoi(getenv("FAULTS"));
    now.reads = atoi(getenv("ATTEMPTS"));
    now.changes = atoi(getenv("CHANGES"));
    now.witness = atoi(getenv("WITNESS"));
  };
end:
  do
  /* The primary. */
  :: d_step { changes > 0 && !changing && !in_grace && (!is_recorded || !rule(RULE_RECALL_FIRST)) ->
       changes--; changing = true; printf("a change has done its recall\n") }
  :: d_step { changing -> changing = false; written++; append(written); printf("writes %d\n", written) }
  :: d_step { committed < primary.index && (!in_sync || (follows && secondary.index > committed)) ->
       committed++; allowed = (step == IDLE -> 0 : allowed | 1 << stream[committed]); printf("commits %d\n", stream[committed]) }
  :: d_step { step == IDLE && !holds && (!changing || !rule(RULE_NO_CHANGE)) && (committed == primary.index || !rule(RULE_COMMIT)) ->
       holds = true; is_recorded = true; granted.term = primary.term; granted.index = primary.index; printf("grants\n") }
  :: d_step { holds -> holds = false; is_recorded = false; in_grace = false; printf("the grant is recalled, or runs out\n") }
  :: d_step { faults > 0 -> /* The third replica takes over, without what was not committed. */
       faults--; primary.term++; primary.index = committed; append(stream[committed]);
       changing = false; is_recorded = false; in_grace = holds && rule(RULE_GRACE); printf("failover\n") }

  /* The secondary. */
  :: d_step { follows && secondary.index < primary.index ->
       secondary.index++; secondary.term = term_at[secondary.index]; secondary.content = stream[secondary.index];
       printf("the secondary applies %d\n", secondary.content) }
  :: d_step { in_sync -> in_sync = false; printf("the secondary is removed\n") }
  :: d_step { faults > 0 && !in_sync && !healing ->
       faults--; healing = true; secondary.content = GARBAGE; stream_broke = step == CHECKED || step == READ; printf("a heal begins\n") }
  :: d_step { healing ->
       healing = false; secondary.term = primary.term; secondary.index = primary.index; secondary.content = primary.content;
       printf("the heal ends\n") }

  /* A read. A refused one goes to the primary, which views.pml covers. */
  :: d_step { step == IDLE && reads > 0 && holds -> reads--; step = SENT; allowed = 1 << stream[committed]; printf("a read begins\n") }
  :: d_step { step == SENT && has_version -> step = CHECKED }
  :: d_step { step == CHECKED -> step = READ; got = secondary.content; printf("the secondary reads %d\n", got) }
  :: d_step { step == READ && has_version && (!stream_broke || !rule(RULE_SAME_STREAM)) -> step = ANSWERED }
  :: d_step { step == ANSWERED && (holds || !rule(RULE_CHECK_AFTER)) ->
       assert(got != GARBAGE && (allowed >> got & 1));
       assert(!(witness && got != 0 && primary.term != 0));
       end_read() }
  :: d_step { step != IDLE -> end_read() }
  od
}
