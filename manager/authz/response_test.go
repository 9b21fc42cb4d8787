package authz

import (
	"strings"
	"testing"

	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	systempb "github.com/muster/muster/proto/system/v1"
)

func TestDiskUsageHidesStandaloneNames(t *testing.T) {
	longID := strings.Repeat("a", 64)
	r := &systempb.ListItemsResponse{Items: []*systempb.Item{
		{Kind: systempb.Kind_KIND_CONTAINER, Id: longID, Names: []string{"box"}},
		{Kind: systempb.Kind_KIND_LOG, Id: longID, Names: []string{"box"}},
		{Kind: systempb.Kind_KIND_CONTAINER, Id: "task", Names: []string{"web.1"}},
		{Kind: systempb.Kind_KIND_VOLUME, Id: longID, Names: []string{"anonymous"}},
	}}
	grant, err := access.ParseGrant("viewer")
	if err != nil {
		t.Fatal(err)
	}
	err = NewScope(nil, &clusterpb.User{Grants: []*clusterpb.Grant{grant}}).Response(r)
	var names []string
	for _, i := range r.GetItems() {
		names = append(names, i.GetNames()...)
	}
	if got := strings.Join(names, " "); err != nil || got != "web.1 anonymous" {
		t.Errorf("got %q, %v; want only the names of the task and the volume", got, err)
	}
}
