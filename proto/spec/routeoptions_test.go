package spec

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestRouteOptionsAreValidated(t *testing.T) {
	const auth = `forward_auth:"http://login:9091/verify" `
	for options, want := range map[string]string{
		`basic_auth:"users" realm:"Staff only"`:                             "",
		auth + `auth_headers:"Remote-User" auth_signin:"/start"`:            "",
		`request_headers:["Host: a.test", "Cookie:"] hsts:true`:             "",
		`cors:["*", "https://*.a.test", "http://localhost:3000"]`:           "",
		`redirect_to:"https://b.test/*" redirect_status:301`:                "",
		`exact:true redirect_to:"/admin/"`:                                  "",
		`path:"/a" exact:true redirect_to:"/a/"`:                            "",
		`path:"/a" redirect_to:"/*"`:                                        "",
		`rate_limit:1 rate_burst:5 rate_period{seconds:60} max_body:1`:      "",
		auth + `basic_auth:"users"`:                                         "cannot be used together",
		`realm:"x"`:                                                         "realm needs basic-auth",
		`auth_headers:"Remote-User"`:                                        "need forward-auth",
		`forward_auth:"login:9091"`:                                         "use a URL",
		`forward_auth:"/verify"`:                                            "use a URL",
		`forward_auth:"http://login:99999"`:                                 "use a URL",
		`forward_auth:"http://ann:pw@login"`:                                "without a user",
		`forward_auth:"http://localhost:9091"`:                              "name the service",
		`forward_auth:"http://[::ffff:127.0.0.1]"`:                          "name the service",
		auth + `auth_signin:"javascript:alert(1)"`:                          "use a URL or a path",
		auth + `auth_headers:"host"`:                                        "cannot contain Host",
		auth + `auth_headers:""`:                                            "header name",
		`response_headers:"X-A: b\r\nX-B: c"`:                               "control characters",
		`response_headers:"X-A=b"`:                                          `use "NAME: VALUE"`,
		`response_headers:"X A: b"`:                                         "header name",
		`request_headers:"content-length: 0"`:                               "managed by the proxy",
		`request_headers:"A: ` + strings.Repeat("a", maxOptionLength) + `"`: "at most 4096 bytes",
		strings.Repeat(`cors:"*" `, maxOptionValues+1):                      "at most 32",
		`cors:"https://a.test/"`:                                            "an origin",
		`cors:"a.test"`:                                                     "an origin",
		`redirect_to:"//b.test"`:                                            "use a URL or a path",
		`redirect_to:"/b?c/*"`:                                              "use a URL or a path",
		`redirect_to:"https://a.test/*"`:                                    "leads back",
		`path:"/a" redirect_to:"/a/"`:                                       "leads back",
		`redirect_to:"/b" redirect_status:304`:                              "use 301",
		`redirect_status:301`:                                               "needs redirect-to",
		`rewrite_to:"/shop/*"`:                                              "",
		`rewrite_to:"/a?b"`:                                                 "use a plain path",
		`rewrite_to:"/a" strip_path:true`:                                   "cannot be used with",
		`rewrite_to:"/$1"`:                                                  "may end in /*",
		`redirect_to:"https://b.test/$1"`:                                   "may end in /*",
		`rate_burst:5`:                                                      "need a rate-limit",
		`rate_limit:1 rate_period{}`:                                        "use 1s to 24h",
		`timeout{seconds:-1}`:                                               "use 1ms to 30d",
		`max_body:-1`:                                                       "negative",
	} {
		r := new(clusterpb.Route)
		if err := prototext.Unmarshal([]byte(`host:"a.test" port:80 `+options), r); err != nil {
			t.Fatal(err)
		}
		if err := ValidateRoutes([]*clusterpb.Route{r}); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: got %v, want %q", options, err, want)
		}
	}
}
