"""What snapshots cost on replica 3: tools/bench --snapshots."""
