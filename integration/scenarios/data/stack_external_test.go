package data

import (
	"testing"
	"time"
)

func TestExternalVolumeLeavesStack(t *testing.T) {
	const (
		db       = "\n  db: {image: redis, volumes: [\"data:/d\"]}"
		web      = "services:\n  web: {image: redis}"
		external = "\nvolumes: {data: {external: true, name: s_data}}"
	)
	for name, files := range map[string][]string{
		"while it is mounted":   {web + db + external, web + external},
		"together with a prune": {web + external},
	} {
		t.Run(name, func(t *testing.T) {
			withData(t, 1, func(o volumeOperator) {
				o.RunWithInput("m1", web+db+"\nvolumes: {data: {}}", "stack deploy -c - s", 0, "")
				home := o.Node(o.Serving("s_db")[0].GetNodeId()).Name
				o.write(home, "s_data")
				for _, file := range files {
					o.RunWithInput("m1", file, "stack deploy --prune -c - s", 0, "")
				}
				o.do("stack rm --volumes s")
				time.Sleep(time.Minute)
				if !o.hasRows(home, "s_data") {
					o.T().Error("the external volume was deleted")
				}
			})
		})
	}
}
