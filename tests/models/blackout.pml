/* The provisional heal of docs/design/heal.md. One block of a file has three copies, of which two must be in sync. Each
 * copy is in a cache and on a disk. Contents are numbered in the order of their writes. Views are taken for granted.
 *
 * Checked: a read returns the last content that was acknowledged or read. After a new boot id it may also return any
 * that was written since the last sync, unless it has read another since then.
 * Copies in sync are equal, unless one is provisional. */

#define RULE_NEW_BOOT 1    /* The primary was elected after it had lost its cache. */
#define RULE_WAS_IN_SYNC 2 /* The target is in sync in the term's first view. */
#define RULE_NOT_SERVED 3  /* The set has not served in this term when the heal ends. */
#define RULE_RECONCILE 4   /* A read first sends its bytes to all copies in sync. */
#define RULE_ONE_TERM 5    /* In any later term, a provisional copy is not exact. */
#define RULE_OLD_HISTORY 6 /* The next heal from or to it compares what was deferred. */
#define RULE_SYNC_SENT 7   /* What a read has sent is synced before the read returns. */
#define rule(name) (without != name)

#define NOBODY 3
#define only(r) (1 << (r))
#define has(set, r) (((set) >> (r)) & 1)
#define count(set) (has(set, 0) + has(set, 1) + has(set, 2))

byte without, faults, elections, changes; /* bounds, from the environment */
bool witness;

byte cache[3], disk[3];
byte primary;                       /* NOBODY between two terms */
byte in_sync = 7, following = 7;    /* in the view; and of those, who has the primary's position */
byte first_view, lost_cache;
byte provisional;                   /* whose copy may differ although it has the position */
bool has_new_boot, has_served = true, is_deferred;
bool is_synced;                     /* since the last write and the last new boot id */
byte written;
byte readable = 1, durable = 1;     /* a bit for each content that a read may return; the same after a new boot id */
byte r;
hidden byte i;

#define SERVES (primary != NOBODY && in_sync == following && count(in_sync) >= 2)
#define MAY_DEFER ((has_new_boot || !rule(RULE_NEW_BOOT)) && (has(first_view, r) || !rule(RULE_WAS_IN_SYNC)) && \
                   (!has_served || !rule(RULE_NOT_SERVED)))
#define MAY_HEAL (primary != NOBODY && !has(in_sync, r))
#define equal(r) (!has(in_sync, r) || cache[r] == cache[primary])

inline send() {
  for (i : 0 .. 2) { cache[i] = (has(following, i) -> cache[primary] : cache[i]) }
}

inline sync() {
  for (i : 0 .. 2) { disk[i] = (has(in_sync, i) -> cache[i] : disk[i]) }
}

/* A replica joins after a checkpoint. */
inline join() {
  disk[r] = cache[r];
  in_sync = in_sync | only(r); following = following | only(r); lost_cache = lost_cache & ~only(r);
  has_served = true
}

inline lose_power(one) {
  cache[one] = disk[one];
  lost_cache = lost_cache | only(one); following = following & ~only(one);
  primary = (primary == one -> NOBODY : primary)
}

inline elect() {
  elections--;
  has_new_boot = has(lost_cache, r);
  readable = (has_new_boot -> durable : readable); is_synced = is_synced && !has_new_boot;
  following = following & ~(rule(RULE_ONE_TERM) -> provisional : 0);
  following = (has(following, r) -> following : only(r));
  lost_cache = lost_cache & ~only(r);
  primary = r; first_view = in_sync; has_served = following != only(r); is_deferred = false
}

inline step_of_replica() {
  if
  :: d_step { disk[r] != cache[r] -> disk[r] = cache[r] }
  :: d_step { faults && r != NOBODY -> faults--; lose_power(r); printf("%d loses power\n", r) }
  :: d_step { elections && has(in_sync, r) && (!has(lost_cache, r) || (in_sync & ~lost_cache) == 0) ->
       elect(); printf("%d is elected\n", r) }
  :: d_step { primary != NOBODY && r != primary && has(in_sync, r) ->
       in_sync = in_sync & ~only(r); following = following & ~only(r); printf("%d is removed\n", r) }
  :: d_step { MAY_HEAL ->
       cache[r] = (!rule(RULE_OLD_HISTORY) && has(provisional, r) -> cache[r] : cache[primary]);
       provisional = provisional & ~only(r);
       is_deferred = is_deferred && (provisional & in_sync & ~only(primary));
       join(); printf("%d is healed\n", r) }
  :: d_step { MAY_HEAL && MAY_DEFER ->
       provisional = provisional | only(r); is_deferred = true; join(); printf("%d joins provisionally\n", r) }
  :: else
  fi
}

active proctype set() {
  c_code {
    now.without = atoi(getenv("WITHOUT"));
    now.faults = atoi(getenv("FAULTS"));
    now.elections = atoi(getenv("ATTEMPTS"));
    now.changes = atoi(getenv("CHANGES"));
    now.witness = atoi(getenv("WITNESS"));
  };
end:
  do
  :: atomic { select(r : 0 .. 2); step_of_replica(); r = 0 }
  :: d_step { faults -> faults--; lose_power(0); lose_power(1); lose_power(2); printf("a blackout\n") }
  :: d_step { SERVES && changes ->
       changes--; written++; cache[primary] = written; send();
       readable = only(written); durable = durable | readable; is_synced = false; printf("writes %d\n", written) }
  :: d_step { SERVES ->
       sync(); durable = readable; is_synced = true; printf("syncs\n") }
  :: d_step { SERVES ->
       if
       :: is_deferred && rule(RULE_RECONCILE) ->
            send();
            for (i : 0 .. 2) { disk[i] = (rule(RULE_SYNC_SENT) && has(in_sync, i) && i != primary -> cache[i] : disk[i]) }
       :: else
       fi;
       printf("reads %d\n", cache[primary]);
       assert(has(readable, cache[primary]));
       assert(is_deferred || (equal(0) && equal(1) && equal(2)));
       assert(!(witness && is_deferred && written));
       readable = only(cache[primary]); durable = (is_synced -> readable : durable); is_deferred = false }
  od
}
