# A configuration of Prometheus for one voldfs cluster. Relative paths start at this file's directory.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - voldfs-alerts.yml

scrape_configs:
  # Give each cluster a job of its own, with a name that begins with "voldfs".
  - job_name: voldfs
    scheme: https
    tls_config:
      ca_file: voldfs-authority.pem  # a copy of /etc/voldfs/authority.pem
    authorization:
      credentials_file: voldfs-token  # voldctl peer token --json | jq -r .api_token
    static_configs:
      - targets: ["server1:24107", "server2:24107", "server3:24107"]
