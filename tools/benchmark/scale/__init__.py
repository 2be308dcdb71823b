"""One replica set with many files, through its faults: tools/bench --scale."""
