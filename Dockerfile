# Builds voldfs and runs its tests as tools/test does on a machine:
#   docker build -t voldfs . && docker run --rm --privileged --volume=/dev:/dev voldfs
# (The tests mount file systems, some of them on loop devices, which are made when needed.)
# The stage "runtime" is a small image that runs a node or a mount (docs/containers.md):
#   docker build --target=runtime -t voldfs-runtime .
# The stage "csi" is the image of the driver for Kubernetes (docs/uses/kubernetes.md). No other stage depends on it, or on gRPC:
#   docker build --target=csi -t voldfs-csi .
# Every stage builds for the platform that it runs on. tools/csi/make-image --arch=arm64 cross-compiles the driver's image.
ARG DEBIAN=12
FROM debian:${DEBIAN} AS source
COPY tools/install-deps /src/tools/
COPY tools/dev/debian-source /src/tools/dev/
RUN /src/tools/install-deps
COPY . /src
WORKDIR /src

FROM source AS package
RUN cmake --preset package && cmake --build --preset package

FROM debian:${DEBIAN}-slim AS runtime
COPY --from=package /src/build/package/*.deb /tmp/
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends /tmp/*.deb \
    && apt-get clean && rm -rf /tmp/*.deb /var/lib/apt/lists/*
COPY tools/container/entrypoint /usr/local/sbin/
ENTRYPOINT ["/usr/local/sbin/entrypoint"]
CMD ["node"]

FROM source AS csi-root
RUN tools/csi/make-image --root=/csi-root

FROM scratch AS csi
COPY --from=csi-root /csi-root /
ENTRYPOINT ["/usr/bin/voldcsi"]

FROM source AS test
RUN cmake --preset release && cmake --build --preset release
# Bricks find files by handle, which the container's own file system, an overlay, does not have.
VOLUME /tmp /var/tmp
CMD ["tools/test"]
