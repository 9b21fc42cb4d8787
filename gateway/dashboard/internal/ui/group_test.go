package ui

import (
	"fmt"
	"strings"
	"testing"
)

func TestGroupPassesAPanicToTheCaller(t *testing.T) {
	var g Group
	loaded := false
	g.Go(func() { panic("partial data") })
	g.Go(func() { loaded = true })
	defer func() {
		if cause := fmt.Sprint(recover()); !strings.HasPrefix(cause, "partial data\n") || !loaded {
			t.Errorf("Wait panicked with %q, and loaded is %t", cause, loaded)
		}
	}()
	g.Wait()
}
