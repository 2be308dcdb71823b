"""A mirror at another site, beside rsync and GlusterFS's geo-replication: tools/bench --mirror."""
