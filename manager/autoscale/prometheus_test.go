package autoscale

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestQuery(t *testing.T) {
	const promQL = `sum(jobs{queue="a&b"}) + 1`
	success := func(kind, result string) string {
		return fmt.Sprintf(`{"status":"success","data":{"resultType":%q,"result":%s}}`, kind, result)
	}
	for _, tt := range []struct {
		status     int
		body, want string
	}{
		{200, success("scalar", `[1.5,"42"]`), "42 <nil>"},
		{200, success("vector", `[{"metric":{"a":"b"},"value":[1.5,"1.5"]},{"metric":{},"value":[1.5,"2"]}]`), "3.5 <nil>"},
		{200, success("vector", `[]`), "matches no series"},
		{200, success("vector", `[{"histogram":[1.5,{}]}]`), "not a number"},
		{200, success("scalar", `[1.5,"NaN"]`), "not a number"},
		{200, success("scalar", `[1.5,"+Inf"]`), "not a number"},
		{200, success("scalar", `[1.5,"-1"]`), "not a number"},
		{200, success("matrix", `[]`), "not a scalar or an instant vector"},
		{200, strings.Repeat(" ", maxResponseSize) + success("scalar", `[1.5,"1"]`), "at most 1 MiB"},
		{200, "<html>", "not a Prometheus result"},
		{400, `{"status":"error","errorType":"bad_data","error":"parse\nerror"}`, `rejected the query: "parse\nerror"`},
		{502, "<html>", "HTTP status 502"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/prefix/api/v1/query" || r.FormValue("query") != promQL {
				t.Errorf("unexpected request for %s", r.URL)
			}
			w.WriteHeader(tt.status)
			_, _ = w.Write([]byte(tt.body))
		}))
		got := fmt.Sprint(query(t.Context(), server.Client(), &clusterpb.ExternalMetric{Server: server.URL + "/prefix/", Query: promQL}))
		server.Close()
		if !strings.Contains(got, tt.want) {
			t.Errorf("%.100s: got %q, want %q", tt.body, got, tt.want)
		}
	}
}
