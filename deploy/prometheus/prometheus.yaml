# Scraping a cluster of three nodes: an example to adapt. Names of files and hosts are yours; the labels are what the rules expect.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - creto.rules.yaml

scrape_configs:
  - job_name: creto
    scheme: https
    tls_config:
      # From `creto setup creto.yaml --monitor DIR`. A manual deployment uses an admin's certificate, and renews it with `creto cluster renew`.
      ca_file: /etc/prometheus/creto/bundle.pem
      cert_file: /etc/prometheus/creto/cert.pem
      key_file: /etc/prometheus/creto/key.pem
    static_configs:
      - targets: ["10.0.0.1:7403", "10.0.0.2:7403", "10.0.0.3:7403"]
        labels:
          cluster: prod.example.org

  # Inference gateways, at their metrics_listen addresses:
  # - job_name: creto-gateway
  #   static_configs:
  #     - targets: ["10.0.0.4:7481"]
  #       labels:
  #         cluster: prod.example.org
