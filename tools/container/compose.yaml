# Three nodes and a mount on one machine. docs/containers.md has the commands, and the reason for each privilege.
name: voldfs

x-common: &common
  build: {context: ../.., target: runtime}
  restart: unless-stopped
  stop_grace_period: 1m
  cap_drop: [ALL]

x-node: &node
  <<: *common
  cap_add: [CHOWN, DAC_OVERRIDE, DAC_READ_SEARCH, FOWNER, FSETID, LEASE, LINUX_IMMUTABLE, MKNOD,
            SETFCAP, SETGID, SETPCAP, SETUID, SYS_ADMIN, SYS_RESOURCE]

services:
  node1:
    <<: *node
    hostname: node1
    networks: {cluster: {ipv4_address: 172.28.24.11}}
    volumes: ["conf1:/etc/voldfs", "state1:/var/lib/voldfs", "data1:/data"]
  node2:
    <<: *node
    hostname: node2
    networks: {cluster: {ipv4_address: 172.28.24.12}}
    volumes: ["conf2:/etc/voldfs", "state2:/var/lib/voldfs", "data2:/data"]
  node3:
    <<: *node
    hostname: node3
    networks: {cluster: {ipv4_address: 172.28.24.13}}
    volumes: ["conf3:/etc/voldfs", "state3:/var/lib/voldfs", "data3:/data"]

  # Shows the volume "vol" at /mnt/voldfs/vol of the host.
  client:
    <<: *common
    profiles: [client]
    hostname: client
    command: [mount, "node1,node2,node3:/vol", /mnt/vol]
    cap_add: [SYS_ADMIN]
    devices: [/dev/fuse]
    security_opt: ["apparmor=unconfined"]
    networks: {cluster: {ipv4_address: 172.28.24.21}}
    volumes: ["/etc/voldfs/secrets:/etc/voldfs/secrets:ro", "/mnt/voldfs:/mnt:rshared"]

networks:
  cluster:
    ipam: {config: [{subnet: 172.28.24.0/24}]}

volumes: {conf1: {}, conf2: {}, conf3: {}, state1: {}, state2: {}, state3: {}, data1: {}, data2: {}, data3: {}}
