package dashboard_test

import (
	"context"
	"fmt"
	"html"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

const shopLabel = "com.docker.stack.namespace=shop"

// resourcePages is a cluster with a visitor of each kind. The deployer's scope is the stack shop.
type resourcePages struct {
	*cluster.Cluster
	admin, viewer, deployer *visitor.Visitor
}

// TestDashboardResources covers volumes, secrets, configs and routes. Simulated nodes have no images and no standalone
// containers; TestDashboardContainersAndImages covers those on real nodes.
func TestDashboardResources(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		p := resourcePages{c, visitor.WithLink(c, session.Admin), visitor.WithLink(c, session.Viewer), visitor.AsUser(c, "ci", "deployer,stack=shop")}
		for _, section := range []string{"volumes", "secrets", "configs", "routes", "images"} {
			p.viewer.Expect("GET /"+section, 200, "No "+section+" yet", "!Create a")
		}
		p.admin.Expect("GET /containers", 200, "No standalone containers", "Only the containers on m1")
		for _, path := range []string{"/volumes/x", "/secrets/x", "/configs/x/content", "/images/x", "/images?node=x", "/containers/x", "/containers/x@y"} {
			p.admin.Expect("GET "+path, 404, "no ")
		}
		for _, path := range []string{"/containers", "/images", "/volumes/-/sizes"} {
			p.deployer.Expect("GET "+path, 403)
		}
		for _, line := range []string{"GET /containers", "GET /configs/x/content", "POST /secrets/-/create", "POST /images/-/remove", "POST /volumes/x/remove"} {
			p.viewer.Expect(line, 403)
		}
		p.secrets(ctx)
		p.configs()
		p.routes(ctx)
		p.volumes(ctx)
	})
}

// current returns the content of a secret or config, and its version as a form field.
func (p resourcePages) current(kind clusterpb.FileKind, name string) (content, version string) {
	f, _ := p.State().FileByName(kind, name)
	data, _ := p.State().FileContent(f.GetId(), file.Present(f).GetNumber())
	return string(data), fmt.Sprint("&version=", f.GetVersion())
}

func (p resourcePages) wantContent(kind clusterpb.FileKind, name, want string) (version string) {
	p.T().Helper()
	got, version := p.current(kind, name)
	if got != want {
		p.T().Errorf("%s contains %.100q, want %.100q", name, got, want)
	}
	return version
}

// confirmation returns the prompt of the first action on a page.
func confirmation(v *visitor.Visitor, path string) string {
	found := regexp.MustCompile(`data-confirm="([^"]*)"`).FindStringSubmatch(v.Expect("GET "+path, 200).Body.String())
	if found == nil {
		return ""
	}
	return html.UnescapeString(found[1])
}

func (p resourcePages) secrets(ctx context.Context) {
	p.deployer.Expect("GET /secrets/-/create", 200, shopLabel)
	p.deployer.Expect("POST /secrets/-/create?name=shop_pw&content=hunter2", 403, "!hunter2")
	p.deployer.Expect("POST /secrets/-/create?name=shop_pw&content=hunter2%0D%0Aend&labels="+url.QueryEscape(shopLabel+"\r\n\r\nnote=<i>x</i>"), 200)
	first := p.wantContent(file.Secret, "shop_pw", "hunter2\nend")
	p.admin.Expect("POST /secrets/-/create?name=bank_pw&format=base64&content=AP8%3D", 200)
	p.wantContent(file.Secret, "bank_pw", "\x00\xff")
	for form, cause := range map[string]string{
		"name=a/b&content=hunter2": "name", "name=a": "empty", "name=a&content=hunter2!&format=base64": "base64",
		"name=a&content=hunter2&format=x": "lf, crlf or base64", "name=a&content=hunter2&labels==x": "line 1",
	} {
		p.admin.Expect("POST /secrets/-/create?"+form, 400, cause, "!hunter2")
	}
	p.admin.Expect("POST /secrets/-/create?name=shop_pw&content=hunter2", 409, "exists already")

	runOnM1(ctx, p.Cluster, "service create --name shop_web --label "+shopLabel+" --secret shop_pw nginx:1")
	p.deployer.Expect("GET /secrets", 200, "shop_pw in use shop_web 1", "!bank")
	p.deployer.Expect("GET /secrets/bank_pw", 403)
	p.viewer.Expect("GET /secrets?q=BANK", 200, "bank_pw no services", "!shop_pw")
	p.admin.Expect("GET /secrets/shop_pw", 200, "Stack shop", "note=&lt;i&gt;x", "shop_web 1, current 1", "!hunter2|Remove")
	p.deployer.Expect("GET /secrets/shop_pw/update", 200, "replaces the tasks of shop_web", "!hunter2")
	p.admin.Expect("POST /secrets/shop_pw/remove?"+first, 409, "shop_web")
	p.deployer.Expect("POST /secrets/shop_pw/update?content=second&no-roll=on"+first, 200)
	p.deployer.Expect("POST /secrets/shop_pw/update?content=lost"+first, 409, "has changed")
	time.Sleep(time.Minute)
	p.viewer.Expect("GET /secrets", 200, `shop_pw old revision in use shop_web \(revision 1\) 2`)
	p.deployer.Expect("POST /secrets/shop_pw/update?content=third"+p.wantContent(file.Secret, "shop_pw", "second"), 200)
	time.Sleep(time.Minute)
	p.viewer.Expect("GET /secrets/shop_pw", 200, "shop_pw in use", "shop_web 3, current 1", "!third|Update")

	if out := p.Leader().MusterWith(ctx, "text", "secret", "create", "--template-driver", "golang", "filled", "-"); out.Status != 0 {
		p.T().Fatal(out)
	}
	version := p.wantContent(file.Secret, "filled", "text")
	p.admin.Expect("POST /secrets/filled/update?content={{hunter2}}"+version, 400, "not a valid template", "!hunter2")
	p.admin.Expect("POST /secrets/filled/remove?"+version, 200)
	p.admin.Expect("GET /secrets/filled", 404)
}

func (p resourcePages) configs() {
	p.admin.Expect("POST /configs/-/create?name=site&format=crlf&content="+url.QueryEscape("</textarea><b>pass</b>\n"), 200)
	version := p.wantContent(file.Config, "site", "</textarea><b>pass</b>\r\n")
	for _, tab := range []string{"content", "update"} {
		p.admin.Expect("GET /configs/site/"+tab, 200, "&lt;/textarea&gt;&lt;b&gt;pass")
		leaked := visitor.WithLink(p.Cluster, session.Admin)
		leaked.Header.Del("X-Csrf-Token")
		leaked.Expect("GET /configs/site/"+tab, 200, "!pass")
	}
	p.viewer.Expect("GET /configs/site", 200, "No service uses this config", "!pass|Content Update|Remove")
	largest := strings.Repeat("é", file.MaxSize(file.Config)/2)
	p.admin.Expect("POST /configs/site/update?content=x"+url.QueryEscape(largest)+version, 400, "too large")
	p.admin.Expect("POST /configs/site/update?content="+url.QueryEscape(largest)+version, 200)
	p.wantContent(file.Config, "site", largest)
	if size := p.admin.Expect("GET /configs/site/content", 200, "Truncated").Body.Len(); size > 100_000 {
		p.T().Errorf("the page of the largest config has %d bytes", size)
	}
}

func (p resourcePages) routes(ctx context.Context) {
	p.viewer.Expect("GET /routes/ca.pem", 404)
	runOnM1(ctx, p.Cluster, "service update --route-add host=shop.example.org,path=/<b>,tls=internal shop_web",
		"service create -d --name bank --constraint node.hostname==none --route host=bank.example.org,tls=off nginx:1",
		"service create -d --name off --replicas 0 --route host=*.example.org,tls=internal nginx:1")
	time.Sleep(time.Minute)
	page := p.viewer.Expect("GET /routes", 200,
		`bank.example.org/ open bank :80 none ready; no node fits why\? off none .* shop.example.org/&lt;b&gt; open shop_web :80 1 ready internal valid \d{4}-\d\d-\d\d, in `,
		`\*.example.org/ off :80 none ready internal`).Body.String()
	if !strings.Contains(page, `href="https://shop.example.org/%3Cb%3E"`) || !strings.Contains(page, `href="http://bank.example.org/"`) || strings.Contains(page, "//*") {
		p.T().Errorf("wrong links to the sites in:\n%s", page)
	}
	p.deployer.Expect("GET /routes", 200, "shop.example.org", "!bank")
	p.deployer.Expect("GET /routes/ca.pem", 200, "BEGIN CERTIFICATE", "!PRIVATE")

	runOnM1(ctx, p.Cluster, "service update --route-add office.example.org,tls=off,allow=10.0.0.0/8 shop_web")
	svc, _ := p.State().ServiceByName("shop_web")
	outcomes := &routestatspb.Outcomes{Served: 10, Failed: 30}
	p.Nodes["w1"].RouteTraffic.Store(&[]*routestatspb.RouteTraffic{{
		Host: "office.example.org", Path: "/", OwnerId: svc.GetId(), Recent: outcomes,
		Counts: &routestatspb.Counts{Requests: 40, Outcomes: outcomes, Durations: []uint64{0, 0, 0, 40}},
	}})
	time.Sleep(10 * time.Second)
	p.deployer.Expect("GET /routes", 200, `office.example.org/ open allow shop_web :80 1 ready; route failing why\? off none 40 30 \(75.0%\) 1.9ms`)
	p.deployer.Expect("GET /services/shop_web/stats", 200, `office.example.org/ 40 .* 30 \(75.0%\) 1.5ms`, "shop.example.org/&lt;b&gt; 0 ")
	p.viewer.Expect("GET /services/bank/stats", 200, "bank.example.org/ 0 ", "!office")
	p.Nodes["w1"].RouteTraffic.Store(nil)
}

func (p resourcePages) volumes(ctx context.Context) {
	runOnM1(ctx, p.Cluster, "volume create --label "+shopLabel+" shop_data",
		"volume create --opt type=cifs --opt device=//nas/<b> --opt o=addr=192.0.2.9,password=hunter2 share",
		"service create --name shop_db --label "+shopLabel+" --constraint node.hostname==w1 --mount source=shop_data,target=/d nginx:1",
		"service create --name agent --mode global --mount source=cache,target=/d nginx:1")
	if err := os.WriteFile(filepath.Join(cluster.VolumeDir(p.Nodes["w1"], "shop_data"), "rows"), make([]byte, 2_000_000), 0o600); err != nil {
		p.T().Fatal(err)
	}
	time.Sleep(time.Minute)
	p.viewer.Expect("GET /volumes", 200, `cache in use w. \(separate copy\) , w. \(separate copy\) agent`, "shop_data in use w1 shop_db", `share pending creation //nas/&lt;b&gt; \(type cifs\)`, "!hunter2")
	p.viewer.Expect("GET /volumes/share", 200, "!hunter2")
	p.deployer.Expect("GET /volumes", 200, "shop_data", "!cache|share|Measure")
	runOnM1(ctx, p.Cluster, "volume create --backup off --standby w2 spare")
	p.viewer.Expect("GET /volumes", 200, "Last backup Standby", "spare pending creation off w2, no copy yet")
	p.viewer.Expect("GET /volumes/spare", 200, "Standby interval 1m0s")
	runOnM1(ctx, p.Cluster, "volume rm spare")
	p.deployer.Expect("GET /volumes/cache", 403)
	p.deployer.Expect("GET /volumes/shop_data", 200, "w1 available", "Services: shop_db", "cannot be removed", "!Remove|Size")
	p.viewer.Expect("GET /volumes/shop_data/size", 200, `shop_data w1 2(\.\d+)?MB`, "!cache")
	record, _ := p.State().Volume("shop_data")
	remove := fmt.Sprint("POST /volumes/shop_data/remove?data=", record.GetCreatedAt().AsTime().UnixNano(), "+node+")
	p.admin.Expect(remove+"w1", 409, "shop_db")

	runOnM1(ctx, p.Cluster, "service rm agent shop_db")
	time.Sleep(time.Minute)
	p.viewer.Expect("GET /volumes/cache", 200, "cache 2 copies", "not synchronized")
	cluster.SetDiskDelay(p.Nodes["w2"], 20*time.Second)
	runOnM1(ctx, p.Cluster, "volume move -d --to w2 shop_data")
	p.viewer.Expect("GET /volumes?q=moving", 200, "shop_data moving w1 , moving to w2", "!cache")
	p.admin.Expect("GET /volumes/shop_data", 200, "Moving from w1 to w2: copying", "w2 receiving a copy", "!Remove")
	time.Sleep(3 * time.Minute)
	p.deployer.Expect(remove+"w1", 409, "has changed")

	p.Isolate(p.Nodes["w2"])
	p.viewer.Expect("GET /volumes/-/sizes", 200, "may be incomplete", "cache w1")
	p.admin.Expect("GET /containers", 200, "are missing. w2: ")
	time.Sleep(2 * time.Minute)
	// The findings wait for the isolated node, so the first response has only the states.
	p.viewer.Expect("GET /volumes", 200, "findings are not available yet", `shop_data node down w2 \(down\) .* share`)
	p.viewer.Follow("/volumes").Await(time.Second, "shop_data node down; node unreachable")
	want := "Remove volume shop_data?\nAll its data on node w2 is deleted. This cannot be undone.\nA node that is down (w2) deletes its copy when it reconnects."
	if got := confirmation(p.deployer, "/volumes/shop_data"); got != want {
		p.T().Errorf("the confirmation is %q, want %q", got, want)
	}
	p.deployer.Expect(remove+"w2", 200)
	p.viewer.Expect("GET /volumes/shop_data", 200, "being removed")
	runOnM1(ctx, p.Cluster, "node rm --force w2")
	time.Sleep(time.Minute)
	p.viewer.Expect("GET /volumes/cache", 200, "cache data missing", "w2 missing", "choose --node NODE cache", "!--empty")
}
