package provision

import (
	"fmt"
	"os/exec"
	"strconv"
	"testing"
)

func TestCandidateGetsTheDaemonsSettings(t *testing.T) {
	daemon := exec.Command("sh", "-c", "echo; read x", "*")
	daemon.Env = []string{"MUSTER_CONFIG=/a b/$(c)", "OTHER=1"}
	in, _ := daemon.StdinPipe()
	out, _ := daemon.StdoutPipe()
	if err := daemon.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = in.Close(), daemon.Wait() }()
	if _, err := out.Read(make([]byte, 1)); err != nil { // /proc has the arguments once the process runs
		t.Fatal(err)
	}
	const candidate = "#!/bin/sh\n" + `printf '%s|' "$MUSTER_CONFIG$OTHER" "$@"`
	for pid, want := range map[string]string{
		strconv.Itoa(daemon.Process.Pid): "/a b/$(c)|-c|echo; read x|*|--validate|",
		"0":                              "|daemon|--validate|",
		"":                               "|daemon|--validate|",
	} {
		got, err := localShell(t).run(t.Context(), fmt.Sprintf(validateScript, `printf %s "$2"`), t.TempDir()+"/muster", candidate, pid)
		if err != nil || got != want {
			t.Errorf("process %q: got %q, %v, want %q", pid, got, err, want)
		}
	}
}
