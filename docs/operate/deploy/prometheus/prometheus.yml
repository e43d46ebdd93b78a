# Scrapes nodes that have certificates. See docs/operate/monitoring.md.
rule_files: [alerts.yml]
scrape_configs:
  - job_name: phantomdb
    scheme: https
    # The files of `phantomdb cert client prometheus`. That role is in phantom_monitor.
    tls_config:
      ca_file: certs/clients/prometheus/ca.crt
      cert_file: certs/clients/prometheus/client.crt
      key_file: certs/clients/prometheus/client.key
    static_configs:
      - targets: ["n1.example:8008", "n2.example:8008", "n3.example:8008"]
