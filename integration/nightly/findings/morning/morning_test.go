package morning

import (
	"testing"
)

func TestMorningAfter(t *testing.T) {
	n := startNight(t)
	n.pass()
	t.Log(n.mail.get("/api/v1/messages"))
}
