package engine

import (
	"errors"
	"testing"
)

func TestRewordKeepsQuotedText(t *testing.T) {
	got := reword(errors.New(`mount "/srv/the tasks": the service has it twice`)).Error()
	if want := `mount "/srv/the tasks": the container has it twice`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
