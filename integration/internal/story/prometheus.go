package story

// PrometheusAPI is the address of a Prometheus server on the same host.
const PrometheusAPI = "http://127.0.0.1:9090/api/v1/"
