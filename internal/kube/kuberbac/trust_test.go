package kuberbac

import (
	"slices"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestTrust(t *testing.T) {
	const role, binding = "/clusterroles/r", "shop/rolebindings/b"
	write, label := roleWith(allow("patch", "", "secrets")), `,"metadata":{"labels":{"a":"b"}}`
	type put struct{ author, id, content string }
	byAdmin := []put{{"admin", role, write}, {"admin", binding, bindingTo("r", "app")}}
	for name, tt := range map[string]struct {
		puts              []put
		trusted, reserved bool
	}{
		"admin's role and binding": {byAdmin, true, true},
		"admin's cluster binding":  {[]put{byAdmin[0], {"admin", "/clusterrolebindings/b", bindingTo("r", "app")}}, true, true},
		"built-in role":            {[]put{{"admin", binding, bindingTo("edit", "app")}}, true, true},
		"read-only role":           {[]put{{"admin", binding, bindingTo("view", "app")}}, false, false},
		"binding without author":   {[]put{byAdmin[0], {"", binding, bindingTo("r", "app")}}, false, false},
		"deployer's binding":       {[]put{byAdmin[0], {"deployer", binding, bindingTo("r", "app")}}, false, false},
		"deployer's role, labeled": {[]put{{"deployer", role, write}, {"admin", role, write + label}, byAdmin[1]}, false, false},
		"additional binding":       {[]put{byAdmin[0], byAdmin[1], {"deployer", "shop/rolebindings/c", bindingTo("edit", "app")}}, false, true},
		"deployer's aggregated rules": {[]put{
			{"admin", binding, bindingTo("view", "app")},
			{"deployer", role, write + `,"metadata":{"labels":{"` + aggregateLabel + `view":"true"}}`},
		}, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := store{}
			for _, p := range tt.puts {
				if !s.put(p.author, p.id, p.content) {
					t.Fatalf("%v was rejected", p)
				}
			}
			if p := s.policy(); p.Trusts(app, "shop") || !p.MayUse(caller("deployer"), app) {
				t.Error("the account is trusted or reserved without the setting")
			}
			s["shop/namespaces/shop"] = &clusterpb.Document{Stack: "shop", Resource: Namespaces, Name: "shop", Author: &clusterpb.Author{TrustsBindings: true}}
			p := s.policy()
			if p.Trusts(app, "shop") != tt.trusted || p.MayUse(caller("deployer"), app) == tt.reserved {
				t.Errorf("want trusted %t and reserved %t", tt.trusted, tt.reserved)
			}
			if p.Trusts(app, "blog") || !p.MayUse(caller("admin"), app) {
				t.Error("the setting reaches another namespace, or locks out admins")
			}
		})
	}
}

func TestLapsesOfGroupsAndClusterBindings(t *testing.T) {
	namespace := func(name string, trusted bool) *clusterpb.Document {
		content := `{"metadata":{"annotations":{"` + TrustAnnotation + `":"true"}}}`
		return &clusterpb.Document{Stack: name, Resource: Namespaces, Name: name, Content: []byte(content), Author: &clusterpb.Author{TrustsBindings: trusted}}
	}
	s := store{"shop": namespace("shop", true), "blog": namespace("blog", true)}
	s.put("admin", "/clusterrolebindings/b", `"roleRef":{"name":"edit"},"subjects":[{"kind":"Group","name":"system:serviceaccounts:shop"}]`)
	before := s.policy()
	s.put("deployer", "blog/rolebindings/b", bindingTo("edit", "app"))
	if got, want := before.Lapses(s.policy()), []Lapse{{app, "blog", true}}; !slices.Equal(got, want) {
		t.Errorf("after a deployer's binding: %v, want %v", got, want)
	}

	before = s.policy()
	s["shop"] = namespace("shop", false)
	members := Account{"shop", "*"}
	if got, want := before.Lapses(s.policy()), []Lapse{{members, "blog", true}, {members, "shop", true}, {app, "shop", true}}; !slices.Equal(got, want) {
		t.Errorf("without the setting: %v, want %v", got, want)
	}
	for _, want := range []string{"namespace shop " + TrustAnnotation + "-", "namespace shop " + TrustAnnotation + "=true", "delete rolebindings/b,"} {
		if got := s.policy().Remedy(app, "blog"); !strings.Contains(got, want) {
			t.Errorf("the remedy %q lacks %q", got, want)
		}
	}
}
