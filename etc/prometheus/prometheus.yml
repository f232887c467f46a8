# Example Prometheus configuration; see cantle-monitoring(7). The rules expect job names that start with "cantle".
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: cantle
    # For a cluster with TLS:
    # scheme: https
    # tls_config:
    #   ca_file: /etc/prometheus/cantle/ca.pem
    #   cert_file: /etc/prometheus/cantle/prometheus.pem
    #   key_file: /etc/prometheus/cantle/prometheus.key
    static_configs:
      # The --metrics-listen address of every daemon.
      - targets: ["127.0.0.1:7500", "127.0.0.1:7510", "127.0.0.1:7520"]
