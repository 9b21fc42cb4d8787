package dashboard_test

import (
	"context"
	"net/url"
	"strings"

	"github.com/muster/muster/gateway/dashboard/view"
	"github.com/muster/muster/integration/cluster"
)

// checkViewPackage renders the objects of TestDashboardPages through the Go API, whose callers have no session.
func checkViewPackage(ctx context.Context, c *cluster.Cluster) {
	t := c.T()
	t.Helper()
	load := func(find view.Finder, name string, content view.Content) *view.Page {
		r := &view.Request{Conn: c.Control(), URL: &url.URL{}, Name: name, Admin: true, Verified: true, Allows: func(string, string) bool { return true }}
		return view.Load(ctx, r, find, content)
	}
	for want, page := range map[string]*view.Page{
		"Managers reachable": load(view.Section("Overview"), "", view.Overview),
		"KEY=&lt;s3cret&gt;": load(view.Service, "web", view.Spec),
		"Exit status":        load(view.Task, c.Serving("web")[0].GetId(), view.Containers),
		"zone=a":             load(view.Node, "w1", view.Tasks),
		"web.1":              load(view.Network, "back", view.Members),
	} {
		if html, err := page.Document(); err != nil || page.Err != nil || !strings.Contains(string(html), want) {
			t.Errorf("page %s does not contain %q: %v, %v\n%s", page.Subject.Title, want, page.Err, err, html)
		}
	}
	if first := load(view.Section("Overview"), "", view.Overview).Sections()[0]; first.Path != "/" || !first.Current {
		t.Errorf("the first section of the overview is %+v", first)
	}
	if err := load(view.Service, "nothing", view.Slots).Err; err == nil || !strings.Contains(view.Message(err), "nothing") {
		t.Errorf("the page of an unknown service has the error %v", err)
	}
	if request, err := view.UpdateRequest(c.Service("web"), "--replicas 7"); err != nil || request.GetSpec().GetReplicated().GetReplicas() != 7 {
		t.Errorf("UpdateRequest: %v, %v", request, err)
	}
}
