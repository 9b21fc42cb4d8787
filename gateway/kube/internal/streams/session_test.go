package streams

import (
	"io"
	"testing"
	"testing/synctest"

	"k8s.io/cri-streaming/pkg/streaming/remotecommand"
)

// TestTypeAhead sends keys before the terminal's size. As on a real connection, each frame waits until the previous one
// has been read.
func TestTypeAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stdin, keyboard := io.Pipe()
		sizes := make(chan remotecommand.TerminalSize, 1)
		go func() {
			for _, key := range []byte("ls\n") {
				_, _ = keyboard.Write([]byte{key})
			}
			sizes <- remotecommand.TerminalSize{Width: 100, Height: 30}
			_ = keyboard.Close()
		}()
		size, stdinAfter := initialSize(t.Context(), terminal{stdin: stdin, sizes: sizes})
		if keys, err := io.ReadAll(stdinAfter); size.GetColumns() != 100 || size.GetRows() != 30 || string(keys) != "ls\n" || err != nil {
			t.Errorf("size %v, input %q, %v", size, keys, err)
		}
	})
}
