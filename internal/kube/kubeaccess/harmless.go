package kubeaccess

import (
	"path"
	"strings"
)

// Each list has patterns in the syntax of path.Match. Add a setting only if ignoring it cannot admit a request that
// would otherwise be rejected because of its sender, path or protocol.
const (
	// descriptive annotations are notes, or configure tools that are not in the path of a request.
	descriptive = Waiver + ` kubectl.kubernetes.io/* app.kubernetes.io/* kubernetes.io/change-cause kubernetes.io/tls-acme
		config.kubernetes.io/* *.config.kubernetes.io/* config.k8s.io/* helm.sh/* meta.helm.sh/* checksum/* kompose.io/*
		argocd.argoproj.io/* *.argocd.argoproj.io/* fluxcd.io/* *.fluxcd.io/* kapp.k14s.io/* werf.io/* *.werf.io/* pulumi.com/*
		skaffold.dev/* *.spinnaker.io/* app.gitlab.com/* app.quarkus.io/* field.cattle.io/* objectset.rio.cattle.io/*
		cert-manager.io/* acme.cert-manager.io/* certmanager.k8s.io/* external-dns.alpha.kubernetes.io/*
		prometheus.io/* ad.datadoghq.com/* k8s.grafana.com/* gethomepage.dev/* hajimari.io/* forecastle.stakater.com/*
		backstage.io/* a8r.io/* ignore-check.kube-linter.io/* checkov.io/* reloader.stakater.com/* kubernetes.io/ingress.provider
		*/owner */team */contact */description */documentation */repository */version */revision */commit */managed-by */created-by`

	// publicClasses are the default classes of controllers that serve all clients.
	publicClasses = "muster nginx traefik haproxy contour kong apisix caddy cilium istio gce public external nginx-public nginx-external external-nginx"

	// applied annotations of an Ingress are translated to its routes.
	applied = `muster.ingress.kubernetes.io/* nginx.ingress.kubernetes.io/ssl-redirect
		nginx.ingress.kubernetes.io/whitelist-source-range nginx.ingress.kubernetes.io/allowlist-source-range`

	// appliedOptions are the names of ingress-nginx's annotations that may restrict access, and that are translated to
	// options of routes. The translation rejects the values that it cannot apply.
	appliedOptions = `auth-type auth-secret auth-secret-type auth-realm auth-url auth-method auth-signin auth-response-headers
		custom-headers upstream-vhost permanent-redirect-code temporal-redirect-code limit-rps limit-rpm limit-burst-multiplier`
	nginx = "nginx.ingress.kubernetes.io/"

	// controllers are the domains of ingress controllers, and tuning lists the harmless names in these domains.
	controllers = `ingress.kubernetes.io *.ingress.kubernetes.io nginx.org nginx.com haproxy.org haproxy.com haproxy-ingress.github.io
		konghq.com projectcontour.io k8s.apisix.apache.org`
	tuning = `*-timeout timeout-* *-body-size *-buffer-size *-buffers *-buffers-* *-buffering proxy-max-temp-file-size proxy-http-version
		proxy-next-upstream* retries num-retries retry-on keepalive load-balance lb-method upstream-hash-by service-upstream
		affinity affinity-mode session-cookie-* cookie-persistence service.sticky.* service.serversscheme service.passhostheader
		service.nativelb backend-protocol protocol upstream-protocol.* enable-cors cors-* enable-access-log enable-rewrite-log
		enable-opentelemetry enable-websocket websocket-* use-regex app-root from-to-www-redirect preserve-host strip-path
		router.priority target-type target-group-attributes healthcheck-* *healthy-threshold-count success-codes tags
		backend-protocol-version secure-backends ssl-services grpc-services proxy-redirect-* x-forwarded-prefix server-alias
		connection-proxy-header http2-push-preload enable-opentracing auth-keepalive* auth-cache-* auth-always-set-cookie`

	// optional features of a controller restrict nothing while they are "false" or empty.
	optional = "ssl-passthrough enable-global-auth enable-modsecurity enable-owasp-core-rules *-snippet *-snippets router.middlewares"

	// requiringTLS lists the names with which a controller stops serving plain HTTP.
	requiringTLS = "ssl-redirect force-ssl-redirect redirect-to-https router.tls router.tls.certresolver router.tls.domains.* certificate-arn"

	// loadBalancing lists the harmless annotations of a Service of type LoadBalancer, and the source ranges, which apply.
	loadBalancing = sourceRanges + ` service.kubernetes.io/topology-* service.alpha.kubernetes.io/tolerate-unready-endpoints
		service.beta.kubernetes.io/*-timeout* service.beta.kubernetes.io/*-healthcheck-* service.beta.kubernetes.io/*-health-probe-*
		service.beta.kubernetes.io/*-cross-zone-* service.beta.kubernetes.io/*-connection-draining-* service.beta.kubernetes.io/*-resource-tags
		service.beta.kubernetes.io/*-backend-protocol service.beta.kubernetes.io/*-target-type service.beta.kubernetes.io/*balancer-name
		load-balancer.hetzner.cloud/name load-balancer.hetzner.cloud/location load-balancer.hetzner.cloud/health-check-*
		cloud.google.com/neg cloud.google.com/neg-status metallb.*/allow-shared-ip`
	sourceRanges = "service.beta.kubernetes.io/load-balancer-source-ranges"
)

func matches(patterns, s string) bool {
	for pattern := range strings.FieldsSeq(patterns) {
		if ok, _ := path.Match(pattern, s); ok { // the patterns are valid
			return true
		}
	}
	return false
}

// IsDescriptive reports whether an annotation configures neither an ingress controller nor a load balancer. Kubernetes
// reserves the keys without a prefix for users.
func IsDescriptive(key string) bool { return !strings.Contains(key, "/") || matches(descriptive, key) }

func (o *object) isPublicClass(class string) bool {
	if class == "alb" { // internal by default
		return o.Metadata.Annotations["alb.ingress.kubernetes.io/scheme"] == "internet-facing"
	}
	return class == "" || matches(publicClasses, class)
}

// isSafeOnIngress reports whether an annotation of an Ingress is applied or harmless.
func (o *object) isSafeOnIngress(key, value string) bool {
	domain, name, _ := strings.Cut(key, "/")
	switch {
	case key == "kubernetes.io/ingress.class":
		return o.isPublicClass(value)
	case key == "kubernetes.io/ingress.allow-http":
		return value == "true" || o.isHTTPSOnly()
	case matches(applied, key), o.routeOptions && isAppliedOption(key, value):
		return true
	case !matches(controllers, domain):
		return false
	case matches(optional, name):
		return value == "false" || value == ""
	case matches(requiringTLS, name):
		return value == "false" || o.isHTTPSOnly()
	}
	switch name {
	case "listen-ports": // a firewall may block any other port
		ports := strings.ReplaceAll(value, " ", "")
		return strings.Contains(ports, `{"HTTP":80}`) || strings.Contains(ports, `{"HTTPS":443}`) && o.isHTTPSOnly()
	case "router.entrypoints": // any other entry point may listen on a private address
		entries := strings.ReplaceAll(value, " ", "")
		return matches("web web,websecure websecure,web", entries) || entries == "websecure" && o.isHTTPSOnly()
	case "satisfy":
		return value == "all"
	case "scheme":
		return value == "internet-facing"
	case "rewrite-target": // any other target confines clients to a part of the backend
		return value == "" || matches("/ /$[1-9]", value)
	}
	return matches(tuning, name)
}

// isAppliedOption reports whether an annotation is translated to an option of routes.
func isAppliedOption(key, value string) bool {
	switch key {
	case nginx + "configuration-snippet":
		_, _, ok := SnippetHeaders(value)
		return ok
	case nginx + "permanent-redirect", nginx + "temporal-redirect":
		return !strings.Contains(strings.TrimSuffix(strings.TrimSpace(value), "$request_uri"), "$")
	}
	name, isNginx := strings.CutPrefix(key, nginx)
	return isNginx && matches(appliedOptions, name)
}

// isSafeOnService reports whether an annotation of a Service is applied or harmless.
func (o *object) isSafeOnService(key, value string) bool {
	switch domain, name, _ := strings.Cut(key, "/"); {
	case matches(controllers, domain): // several controllers also read their restrictions from a backend's Service
		return matches(tuning, name)
	case !o.isLoadBalancer():
		return name != "backend-config" && (key != sourceRanges || o.Spec.Type != "NodePort")
	case strings.HasSuffix(name, "-load-balancer-internal"):
		return value == "false"
	case name == "aws-load-balancer-scheme":
		return value == "internet-facing"
	case name == "aws-load-balancer-type": // the other types are internal by default
		return value == "nlb" || o.Metadata.Annotations[domain+"/aws-load-balancer-scheme"] == "internet-facing"
	}
	return matches(loadBalancing, key)
}
