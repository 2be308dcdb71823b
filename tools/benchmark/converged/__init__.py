"""Three servers that are also the clients: tools/bench --converged."""
