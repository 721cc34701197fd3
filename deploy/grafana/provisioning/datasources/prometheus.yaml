apiVersion: 1
datasources:
  - name: Prometheus
    uid: prometheus
    type: prometheus
    access: proxy
    url: http://prometheus:9090
    isDefault: true
    jsonData:
      # A link to Jaeger's UI, because anonymous viewers can't open a data source in Explore.
      # "$$" keeps Grafana from expanding the placeholder as an environment variable.
      exemplarTraceIdDestinations:
        - {name: trace_id, url: "http://localhost:16686/trace/$${__value.raw}", urlDisplayLabel: Open in Jaeger}
