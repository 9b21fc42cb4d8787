package system

import "testing"

func TestOnlyFormatsWithCountsListNodes(t *testing.T) {
	for format, want := range map[string]bool{
		"":                                    true,
		"json":                                true,
		"{{json .}}":                          true,
		"{{ . | json }}":                      true,
		"{{json .Swarm}}":                     true,
		"{{.Swarm.Managers}}":                 true,
		"{{json .Swarm.Nodes}}":               true,
		"{{with .Swarm}}{{.Nodes}}{{end}}":    true,
		"{{json .Swarm.LocalNodeState}}":      false,
		"{{json .Swarm.RemoteManagers}}":      false,
		"{{range .Managers}}{{.}} {{end}}":    false,
		"{{.Swarm.ControlAvailable | json }}": false,
	} {
		if got := showsCounts(format); got != want {
			t.Errorf("showsCounts(%q) = %t, want %t", format, got, want)
		}
	}
}
