package story

import (
	"fmt"
	"strings"
	"time"

	"github.com/muster/muster/integration/nodes/fleet"
)

// FailoverWriter records each of its starts in its volume.
const FailoverWriter = `trap exit TERM; echo start >>/d/log; sync /d/log /d; sleep 1000 & wait`

// AwaitStandbyRound waits until a volume's standby has data from after a time.
func AwaitStandbyRound(c *fleet.Fleet, name string, since time.Time) {
	c.Eventually("a round of "+name, fleet.Converge, func() error {
		out := c.Nodes[0].MustMuster("volume", "inspect", "--format", "{{json .Protection.StandbyCapturedAt}}", name)
		if at, _ := time.Parse(`"`+time.RFC3339+`"`, strings.TrimSpace(out)); !at.After(since) {
			return fmt.Errorf("%s", c.Nodes[0].MustMuster("volume", "inspect", "--pretty", name))
		}
		return nil
	})
}
