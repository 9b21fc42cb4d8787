package fields

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func parse(t *testing.T, s string) *clusterpb.ServiceSpec {
	t.Helper()
	m := &clusterpb.ServiceSpec{}
	if err := prototext.Unmarshal([]byte(s), m); err != nil {
		t.Fatal(err)
	}
	return m
}

func container(s string) string { return "task{containers{" + s + "}}" }

func TestDiff(t *testing.T) {
	for _, tt := range [][3]string{
		{`update{}`, ``, ``},
		{`replicated{replicas:2}`, `replicated{}`, `replicas: 2 -> 0`},
		{``, `preemption_budget:0`, `preemption_budget:  -> 0`},
		{``, `update{delay{seconds:90} order:ORDER_START_FIRST}`, `update.delay:  -> 1m30s; update.order:  -> start-first`},
		{`labels{key:"a" value:"x\ny"}`, `labels{key:"b"}`, `labels.a: "x\ny" -> ; labels.b:  -> ""`},
		{`ports{target:80}`, ``, `ports: [{target=80}] -> `},
		{container(`env:["A=1","B=1"]`), container(`env:["A=1","B=2"]`), `task.env.B: B=1 -> B=2`},
		{container(`env:["A=1","B=1"]`), container(`env:["B=1","A=1"]`), `task.env: ["A" "B"] -> ["B" "A"]`},
		{container(`env:["A=1","A=2"]`), container(`env:"A=2"`), `task.env: [A=1 A=2] -> [A=2]`},
		{container(`registry_auth:"a"`), container(`registry_auth:"b"`), `task.registry_auth: (hidden) -> (hidden)`},
		{``, `task{log{credentials{key:"k" value:"v"}}}`, `task.log.credentials:  -> (hidden)`},
		{container(`files{target:"/a" mode:0444}`), container(`files{target:"/a" mode:0400}`), `task.files./a.mode: 0444 -> 0400`},
		{container(`mounts{target:"/a" tmpfs{}}`), container(`mounts{target:"/a" pod{}}`), `task.mounts./a.tmpfs: {} -> ; task.mounts./a.pod:  -> {}`},
	} {
		var lines []string
		for _, c := range Diff(parse(t, tt[0]), parse(t, tt[1])) {
			lines = append(lines, c.GetField()+": "+c.GetFrom()+" -> "+c.GetTo())
		}
		if got := strings.Join(lines, "; "); got != tt[2] {
			t.Errorf("got %s, want %s", got, tt[2])
		}
	}
}

func TestMerge(t *testing.T) {
	for name, tt := range map[string]struct{ base, live, want, merged string }{
		"different fields changed": {``, `priority:1`, `name:"a"`, `name:"a" priority:1`},
		"same field changed":       {`priority:1`, `priority:2`, `priority:3`, `priority:2`},
		"cleared":                  {`update{canary:1}`, ``, `update{canary:1}`, ``},
		"scaled to zero":           {`replicated{replicas:1}`, `replicated{}`, `replicated{replicas:1}`, `replicated{}`},
		"different oneof variant":  {`replicated{}`, `global{}`, `replicated{replicas:1}`, `global{}`},
		"a map":                    {`labels{key:"a"}`, `labels{key:"b"}`, `labels{key:"a"} labels{key:"c"}`, `labels{key:"b"} labels{key:"c"}`},
		"list with named elements": {container(`env:"A=1"`), container(`env:["A=1","B=1"]`), container(`env:"C=1"`), container(`env:["C=1","B=1"]`)},
		"a plain list":             {container(`args:"a"`), container(`args:["a","b"]`), container(`args:"c"`), container(`args:["a","b"]`)},
	} {
		want := parse(t, tt.want)
		if got := Merge(parse(t, tt.base), parse(t, tt.live), want); !proto.Equal(got, parse(t, tt.merged)) || !proto.Equal(want, parse(t, tt.want)) {
			t.Errorf("%s: got %v, want %s; the input is now %v", name, got, tt.merged, want)
		}
	}
}
