package server

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
)

// writes receives the data of each write.
type writes chan string

func (w writes) Write(p []byte) (int, error) {
	w <- string(p)
	return len(p), nil
}

func TestAccessLogIsWrittenInBatchesOfWholeLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, line := make(writes, 50), strings.Repeat("a", 999)+"\n"
		w := &delayedWriter{out: out}
		for range 50 {
			_, _ = io.WriteString(w, line)
		}
		if full, rest := <-out, <-out; !strings.HasSuffix(full, "\n") || full+rest != strings.Repeat(line, 50) {
			t.Errorf("50 lines of 1000 bytes were written as %d and %d bytes", len(full), len(rest))
		}
	})
}
