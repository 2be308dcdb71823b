/* The local reads of docs/design/local-reads.md. One file has a primary, a secondary that lags as it likes, and a mount beside that
 * secondary. A third replica is always in sync. Contents are numbered in the order of their writes. They are those of the bytes that
 * are read, and the mount itself writes these too, without a recall.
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
#define RULE_OWN_UNDER_WAY 10 /* After the read, none of the mount's own writes of these bytes is under way. */
#define RULE_OWN_ENDED 11    /* Nor has one ended since the grant. */
#define RULE_OWN_SINCE 12    /* That counts from the request for the grant, and not from its arrival. */
#define RULE_OWN_FENCED 13   /* It asks for no grant while a write that it has given up may still arrive. */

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

bool is_arriving;                     /* the grant's reply */
bool own_under_way, own_ended, own_unsure;
byte own_index;                       /* of the write that is under way; 0: the primary has not made it */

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
  :: d_step { step == IDLE && (!holds || own_ended) && (!own_unsure || !rule(RULE_OWN_FENCED)) &&
              (!changing || !rule(RULE_NO_CHANGE)) && (committed == primary.index || !rule(RULE_COMMIT)) ->
       holds = true; is_recorded = true; granted.term = primary.term; granted.index = primary.index;
       is_arriving = true; own_ended = false; printf("grants\n") }
  :: d_step { is_arriving -> is_arriving = false; own_ended = own_ended && rule(RULE_OWN_SINCE) }
  :: d_step { holds -> holds = false; is_recorded = false; in_grace = false; printf("the grant is recalled, or runs out\n") }
  :: d_step { faults > 0 -> /* The third replica takes over, without what was not committed. */
       faults--; primary.term++; primary.index = committed; append(stream[committed]);
       own_index = (own_index > committed -> 0 : own_index);
       changing = false; is_recorded = false; in_grace = holds && rule(RULE_GRACE); printf("failover\n") }

  /* The mount's own write. It is sent again if a failover has lost it. */
  :: d_step { changes > 0 && !own_under_way && !own_unsure -> changes--; own_under_way = true; printf("the mount sends a write\n") }
  :: d_step { (own_under_way || own_unsure) && own_index == 0 && !in_grace ->
       written++; append(written); own_index = primary.index; printf("writes the mount's %d\n", written) }
  :: d_step { own_under_way && own_index != 0 && committed >= own_index ->
       own_under_way = false; own_index = 0; own_ended = true; printf("the mount's write returns\n") }
  :: d_step { own_under_way -> own_under_way = false; own_ended = true; own_unsure = true; printf("the mount gives its write up\n") }
  :: d_step { own_unsure -> own_unsure = false; own_index = 0; printf("its slot is fenced\n") }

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
  :: d_step { step == IDLE && reads > 0 && holds && !is_arriving -> reads--; step = SENT; allowed = 1 << stream[committed]; printf("a read begins\n") }
  :: d_step { step == SENT && has_version -> step = CHECKED }
  :: d_step { step == CHECKED -> step = READ; got = secondary.content; printf("the secondary reads %d\n", got) }
  :: d_step { step == READ && has_version && (!stream_broke || !rule(RULE_SAME_STREAM)) -> step = ANSWERED }
  :: d_step { step == ANSWERED && (holds || !rule(RULE_CHECK_AFTER)) &&
              (!own_under_way || !rule(RULE_OWN_UNDER_WAY)) && (!own_ended || !rule(RULE_OWN_ENDED)) ->
       assert(got != GARBAGE && (allowed >> got & 1));
       assert(!(witness && got != 0 && primary.term != 0));
       end_read() }
  :: d_step { step != IDLE -> end_read() }
  od
}
