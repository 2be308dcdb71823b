"""tools/fresh-check --container: builds the runtime image and runs compose.yaml, with Podman."""
