# Makes a cluster, and grows it from two nodes to three. The nodes are named in three different ways.
- hosts: localhost
  gather_facts: false
  vars:
    servers: [10.9.0.1, node2.test, node3]
  tasks:
    - name: Make the peers
      gluster.gluster.gluster_peer:
        nodes: "{{ servers }}"

    - name: Look for the volume
      ansible.builtin.command: gluster volume list
      register: volumes
      changed_when: false

    # The module would remove the third brick again.
    - name: Make the volume on two nodes
      when: "'vol' not in volumes.stdout_lines"
      block:
        - gluster.gluster.gluster_volume:
            name: vol
            state: present
            cluster: "{{ servers[:2] }}"
            bricks: /srv/brick
            force: true
        - ansible.builtin.shell: voldfs 10.9.0.1:/vol /srv/mnt && for n in $(seq 100); do echo $n >/srv/mnt/$n; done

    - name: Set options
      gluster.gluster.gluster_volume:
        name: vol
        state: present
        options:
          auth.allow: 10.9.0.*,127.0.0.1
          cluster.min-free-disk: 1%
          diagnostics.brick-log-level: WARNING
          network.ping-timeout: "20"
          performance.cache-size: 256MB
          performance.write-behind: "off"
          storage.owner-uid: "36"

    - name: Add a brick and rebalance
      gluster.gluster.gluster_volume:
        name: vol
        state: present
        cluster: "{{ servers }}"
        bricks: /srv/brick
        rebalance: true
        force: true
