# Builds voldfs and runs its tests as tools/test does on a machine:
#   docker build -t voldfs . && docker run --rm --privileged --volume=/dev:/dev voldfs
# (The tests mount file systems, some of them on loop devices, which are made when needed.)
ARG DEBIAN=12
FROM debian:${DEBIAN}
COPY tools/install-deps /src/tools/
COPY tools/dev/debian-source /src/tools/dev/
RUN /src/tools/install-deps
COPY . /src
WORKDIR /src
RUN cmake --preset release && cmake --build --preset release
# Bricks find files by handle, which the container's own file system, an overlay, does not have.
VOLUME /tmp /var/tmp
CMD ["tools/test"]
