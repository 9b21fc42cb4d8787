package command

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/muster/muster/internal/textfile"
)

// maxSecret is the maximum number of bytes that [ReadSecret] reads.
const maxSecret = 4 << 10

// ReadSecret reads a line from standard input. On a terminal it shows the prompt and disables echo.
func ReadSecret(ctx context.Context, env *Env, prompt string) (string, error) {
	read := func() ([]byte, error) { return bufio.NewReader(io.LimitReader(env.In, maxSecret)).ReadBytes('\n') }
	if f, ok := env.In.(*os.File); ok {
		fd := int(f.Fd())
		if before, err := term.GetState(fd); err == nil {
			fmt.Fprint(env.Err, prompt)
			read = func() ([]byte, error) { return term.ReadPassword(fd) }
			defer func() {
				_ = term.Restore(fd, before) // an interrupted ReadPassword leaves echo off
				fmt.Fprintln(env.Err)
			}()
		}
	}
	var line []byte
	done := make(chan error, 1)
	go func() {
		var err error
		line, err = read()
		done <- err
	}()
	select {
	case <-ctx.Done():
		return "", context.Cause(ctx)
	case err := <-done:
		if err != nil && !errors.Is(err, io.EOF) {
			return "", fmt.Errorf("read standard input: %w", err)
		}
		// In UTF-16LE, a line feed has two bytes. The read stopped after the first byte, so add the second.
		if len(line)%2 == 1 && bytes.HasSuffix(line, []byte("\x00\n")) {
			line = append(line, 0)
		}
		return strings.TrimRight(string(textfile.Decode(line)), "\r\n"), nil
	}
}
