package main

import (
	"strings"
	"testing"

	"github.com/muster/muster/cmd/helpers/internal/frontendtest"
)

func TestHelp(t *testing.T) {
	frontendtest.CheckHelp(t, commands, "attach commit container cp create diff exec export image import inspect kill login logout logs "+
		"pause port prune ps rename restart rm run search start stats stop top unpause update wait")
}

func TestRewordNotices(t *testing.T) {
	var got strings.Builder
	rewordNotices(&got, strings.NewReader("run 'docker logout' followed by 'docker login'\nremove this warning. See\nhttps://docs.docker.com/go/\n"))
	if want := "run 'muster logout' followed by 'muster login'\nremove this warning.\n"; got.String() != want {
		t.Errorf("got %q, want %q", got.String(), want)
	}
}
