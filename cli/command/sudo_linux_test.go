package command

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSudoPromptsWhileInputIsRedirected(t *testing.T) {
	keys, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("no pseudoterminals:", err)
	}
	defer keys.Close()
	number, err := unix.IoctlGetInt(int(keys.Fd()), unix.TIOCGPTN)
	if err != nil || unix.IoctlSetPointerInt(int(keys.Fd()), unix.TIOCSPTLCK, 0) != nil {
		t.Fatal("cannot unlock the pseudoterminal:", err)
	}
	fmt.Fprintln(keys, "typed")
	in := strings.NewReader("content\n")
	env := &Env{In: in, Err: io.Discard, LookupEnv: func(string) (string, bool) { return "", false }}
	p := &sudoPasswords{env: env, visible: true, terminal: fmt.Sprint("/dev/pts/", number)}
	if got, err := p.get(t.Context(), "me@m1"); got != "typed" || in.Len() == 0 {
		t.Errorf("got %q, %v, with %d bytes of input left", got, err, in.Len())
	}
}
