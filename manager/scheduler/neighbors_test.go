package scheduler

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestSelectorsAndTaskAffinities(t *testing.T) {
	withAffinity := func(app, options string) string {
		return `task_affinities{topology:"node.labels.zone" tasks{labels{requirements{key:"app" values:"` + app + `"}}} ` + options + `}`
	}
	const inY = `requirements{key:"node.labels.zone" values:"y"}`
	for name, tt := range map[string]struct{ db, dbRules, web, webRules, want string }{
		"selector":                   {web: "2", webRules: `node_selectors{` + inY + `}`, want: "2@c"},
		"alternatives":               {web: "2", webRules: `node_selectors{` + inY + `} node_selectors{requirements{key:"node.hostname" values:"a"}}`, want: "1@a 1@c"},
		"no match":                   {web: "1", webRules: `node_selectors{requirements{key:"node.labels.gpu" operator:OPERATOR_EXISTS}}`, want: "node selectors not matched on 3 nodes"},
		"preference":                 {web: "2", webRules: `preferred_nodes{weight:5 selector{` + inY + `}}`, want: "2@c"},
		"affinity":                   {db: "1@c", web: "2", webRules: withAffinity("db", ""), want: "2@c"},
		"affinity to a pending task": {db: "1", dbRules: `node_selectors{` + inY + `}`, web: "2", webRules: withAffinity("db", ""), want: "2@c"},
		"affinity to nothing":        {web: "1", webRules: withAffinity("db", ""), want: "task affinity not satisfied on 3 nodes"},
		"affinity to itself":         {web: "4", webRules: withAffinity("web", ""), want: "2@a 2@b"},
		"anti-affinity":              {web: "3", webRules: withAffinity("web", "anti:true"), want: "task anti-affinity not satisfied on 3 nodes"},
		"repelled":                   {db: "1@a", dbRules: withAffinity("web", "anti:true"), web: "2", want: "2@c"},
		"preferred anti-affinity":    {web: "4", webRules: withAffinity("web", "anti:true weight:100"), want: "1@a 1@b 2@c"},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			addNodes(t, w, "a,zone=x b,zone=x c,zone=y")
			for _, s := range [][3]string{{"web", tt.web, tt.webRules}, {"db", tt.db, tt.dbRules}} {
				spec := new(clusterpb.TaskSpec)
				if err := prototext.Unmarshal([]byte(`labels{key:"app" value:"`+s[0]+`"} placement{`+s[2]+`}`), spec); err != nil {
					t.Fatal(err)
				}
				addTasks(t, w, s[0], s[1], spec)
			}
			w.Settle(Controller())
			if got := placement(w, "web"); !strings.Contains(got, tt.want) {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}
