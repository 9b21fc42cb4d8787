package traefik

import (
	"errors"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// service returns a service with labels of the form KEY=VALUE, separated by " ~ ". R., M. and S. abbreviate the prefixes
// of routers, middlewares and a service's options, and an apostrophe is a backquote.
func service(labels string) *clusterpb.ServiceSpec {
	s := &clusterpb.ServiceSpec{Name: "web", Labels: make(map[string]string)}
	expand := strings.NewReplacer("R.", "http.routers.", "M.", "http.middlewares.", "S.", "http.services.web.loadbalancer.")
	for l := range strings.SplitSeq(labels, " ~ ") {
		key, value, _ := strings.Cut(l, "=")
		s.Labels["traefik."+expand.Replace(key)] = strings.ReplaceAll(value, "'", "`")
	}
	return s
}

// summary returns the routes without their common fields. "!" precedes a missing restriction, and "?" a missing feature.
func summary(t *testing.T, h Hint) string {
	t.Helper()
	if err := spec.ValidateRoutes(h.Routes); err != nil {
		t.Error(err)
	}
	var parts []string
	for _, r := range h.Routes {
		parts = append(parts, strings.NewReplacer("host=", "", ",port=80", "").Replace(spec.RouteText(r)))
	}
	for _, setting := range h.Restrictions {
		parts = append(parts, "!"+setting)
	}
	for _, setting := range h.Features {
		parts = append(parts, "?"+setting)
	}
	return strings.Join(parts, " ")
}

func TestRouters(t *testing.T) {
	const a, secure = "R.a.rule=Host('a.org')", "R.s.rule=Host('a.org') ~ R.s.tls.certResolver=le"
	for labels, want := range map[string]string{
		a + " ~ S.server.port=81 ~ S.server.scheme=h2c ~ S.sticky.cookie.name=a ~ docker.network=a": "a.org,port=81,tls=off,sticky=true,protocol=h2c",
		"R.a.rule=Host('A.org', \"b.org\") && (PathPrefix('/a') || Path('/b')) ~ R.a.entryPoints=websecure": "" +
			"a.org,path=/a a.org,path=/b,exact=true b.org,path=/a b.org,path=/b,exact=true",
		"R.a.rule=PathPrefix('/a') ~ R.a.tls=true":    "*,path=/a,tls=internal",
		"R.a.rule=Host('a.localhost') ~ R.a.tls=true": "a.localhost,tls=internal",
		secure + " ~ " + a:                            "a.org,redirect=false",
		secure + " ~ " + a + " ~ R.a.middlewares=m@docker ~ M.m.redirectscheme.scheme=https":  "a.org",
		"frontend.rule=Host:a.org,b.org;PathPrefix:/a ~ port=81 ~ frontend.entryPoints=https": "a.org,path=/a,port=81 b.org,path=/a,port=81",
		"frontend.rule=Host:a.org ~ frontend.auth.basic=ann:hash":                             "a.org,tls=off !label traefik.frontend.auth.basic",
		"R.a.rule=Host('a.org') && ClientIP('10.0.0.0/8')":                                    "!router a's rule",
		"R.a.rule=Host('a.org') && !PathPrefix('/admin')":                                     "!router a's rule",
		"R.a.rule=Host('a.org'":                                                                   "!router a's rule",
		"R.a.rule=Host('')":                                                                       "!router a's rule",
		a + " ~ R.a.entrypoints=vpn":                                                              "a.org,tls=off !entry point vpn",
		a + " ~ R.a.tls.options=mtls@file":                                                        "a.org !router a's tls.options",
		a + " ~ R.a.service=other@file":                                                           "!router a's service other@file",
		a + " ~ S.healthcheck.path=/ ~ tcp.routers.a.rule=HostSNI('*')":                           "a.org,tls=off ?TCP routers (publish a port instead) ?service web's healthcheck",
		a + " ~ R.a.priority=99 ~ R.b.rule=Host('a.org') && PathPrefix('/b')":                     "a.org,tls=off a.org,path=/b,tls=off !the priority of router b",
		secure + " ~ " + a + " ~ R.a.middlewares=m ~ M.m.ipallowlist.sourcerange=10.0.0.0/8":      "a.org !the difference between routers s and a",
		"R.a.rule=Host('a.org') || Host('www.a.org') ~ R.a.tls=true ~ R.a.middlewares=m ~ " + www: "a.org www.a.org,redirect-to=https://a.org/*",

		"R.a.rule=Host('a.corp') ~ R.a.tls=true": "a.corp,tls=internal",
	} {
		if got := summary(t, Translate(service(labels), nil)); got != want {
			t.Errorf("%s:\n got %s\nwant %s", labels, got, want)
		}
	}
}

const www = `M.m.redirectregex.regex=^https?://www\.(.+) ~ M.m.redirectregex.replacement=https://${1} ~ M.m.redirectregex.permanent=true`

func TestMiddlewares(t *testing.T) {
	const router = "R.a.rule=Host('a.org') && PathPrefix('/a') ~ R.a.tls=true ~ R.a.middlewares=m"
	for labels, want := range map[string]string{
		"M.m.basicAuth.users=ann:hash ~ M.m.basicAuth.realm=Staff":                                ",basic-auth=m,realm=Staff",
		"M.m.forwardauth.address=http://login:81/a ~ M.m.forwardauth.authResponseHeaders=A, B":    ",forward-auth=http://login:81/a,auth-headers=A,auth-headers=B",
		"M.m.forwardauth.address=http://ann:hash@login":                                           " !middleware m (forwardauth)",
		"M.m.ipwhitelist.sourcerange=10.0.0.0/8, 192.0.2.1 ~ M.m.ipwhitelist.ipstrategy.depth=1":  ",allow=10.0.0.0/8;192.0.2.1/32 !middleware m's ipstrategy.depth",
		"M.m.ipallowlist.sourcerange=":                                                            " !middleware m (ipallowlist)",
		"M.m.ratelimit.average=6 ~ M.m.ratelimit.period=1m":                                       ",rate-limit=6/m,rate-burst=1",
		"M.m.buffering.maxRequestBodyBytes=2048":                                                  ",max-body=2k",
		"M.m.stripprefix.prefixes=/b,/a/":                                                         ",strip-path=true",
		"M.m.stripprefix.prefixes=/a/b":                                                           " !middleware m (stripprefix)",
		"M.m.redirectregex.regex=.* ~ M.m.redirectregex.replacement=https://b.org":                ",redirect-to=https://b.org,redirect-status=302",
		"M.m.redirectregex.regex=/a/old ~ M.m.redirectregex.replacement=/a/new":                   " !middleware m (redirectregex)",
		"M.m.headers.customRequestHeaders.X-A=b ~ M.m.headers.customRequestHeaders.X-Api-Key=key": ",request-header=X-A: b,request-header=X-Api-Key: VALUE",
		"M.m.headers.frameDeny=true ~ M.m.headers.stsSeconds=9 ~ M.m.headers.stsPreload=true ~ M.m.headers.allowedHosts=a.org": "" +
			",response-header=X-Frame-Options: DENY,response-header=Strict-Transport-Security: max-age=9; preload !middleware m's allowedHosts",
		"M.m.headers.accessControlAllowOriginList=https://b.org ~ M.m.headers.customResponseHeaders.Server=": ",response-header=Server:,cors=https://b.org",
		"M.m.addprefix.prefix=/b":       ",rewrite-to=/b/a/*",
		"M.m.replacepath.path=/b":       ",rewrite-to=/b",
		"M.m.compress=true":             " ?middleware m (compress)",
		"M.m.digestauth.users=ann:hash": " !middleware m (digestauth)",
		"M.m.chain.middlewares=b,c,d@file,m ~ M.b.basicauth.users=a ~ M.c.basicauth.users=b": "" +
			",basic-auth=b !middleware c (basicauth) !middleware d@file (defined elsewhere) !middleware m (chain)",
	} {
		if got := summary(t, Translate(service(router), []*clusterpb.ServiceSpec{service(labels)})); got != "a.org,path=/a"+want {
			t.Errorf("%s:\n got %s\nwant a.org,path=/a%s", labels, got, want)
		}
	}
}

func TestWarnings(t *testing.T) {
	const router = "R.a.rule=Host('a.org')"
	running := func(image string, args ...string) *clusterpb.ServiceSpec {
		return &clusterpb.ServiceSpec{Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: image, Args: args}}}}
	}
	routed := service(router)
	routed.Routes = []*clusterpb.Route{{}}
	type specs = []*clusterpb.ServiceSpec
	for name, tt := range map[string]struct {
		declared, existing specs
		err                error
		want               int
	}{
		"without Traefik":   {specs{service(router), service(router), running("traefik/whoami")}, nil, nil, 2},
		"in the stack":      {specs{service(router), running("traefik:v3")}, nil, nil, 0},
		"in the cluster":    {specs{service(router)}, specs{running("edge", "--providers.swarm=true")}, nil, 0},
		"an unknown result": {specs{service(router)}, nil, errors.New("denied"), 0},
		"disabled":          {specs{service(router + " ~ enable=false")}, nil, nil, 0},
		"with routes":       {specs{routed}, nil, nil, 0},
	} {
		if got := Warnings(tt.declared, func() (specs, error) { return tt.existing, tt.err }, Compose); len(got) != tt.want {
			t.Errorf("%s: got %q, want %d warnings", name, got, tt.want)
		}
	}
}

func TestRestrictedPrefixHasANote(t *testing.T) {
	h := Translate(service("R.a.rule=PathPrefix('/admin') ~ R.a.middlewares=m ~ M.m.ipallowlist.sourcerange=10.0.0.0/8 ~ S.server.port=80"), nil)
	if len(h.Notes) != 1 || !strings.Contains(h.Notes[0], "do not cover /admin-old") {
		t.Errorf("notes: %q", h.Notes)
	}
}

func TestWarningKeepsTextAsText(t *testing.T) {
	s := service("R.a.rule=Host('a.org') ~ R.a.middlewares=m,h,\x1b[2J ~ M.m.basicauth.users=ann:$apr1$hash")
	s.Labels["traefik.http.middlewares.h.headers.customresponseheaders.A"] = "it's $HOME"
	for want, syntax := range map[string]Syntax{`A: it's $$HOME"`: Compose, `A: it'\''s $HOME'`: Flags} {
		if got := Translate(s, nil).warning("web", syntax); !strings.Contains(got, want) || strings.Contains(got, "hash") || strings.Contains(got, "\x1b") {
			t.Errorf("got %q, want %s and neither the hash nor the escape character", got, want)
		}
	}
}
