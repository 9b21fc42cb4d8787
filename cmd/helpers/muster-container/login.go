package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"
)

// rewordLogin filters the notices of the login command, which name docker commands and link to Docker's manual. One of
// the notices is written directly to os.Stderr.
func rewordLogin(docker *command.DockerCli, login *cobra.Command) *cobra.Command {
	run := login.RunE
	login.RunE = func(cmd *cobra.Command, args []string) error {
		r, w, err := os.Pipe()
		if err != nil {
			return err
		}
		stderr := os.Stderr
		var filter sync.WaitGroup
		filter.Go(func() { rewordNotices(stderr, r) })
		defer func() {
			os.Stderr = stderr
			_ = w.Close()
			filter.Wait()
		}()
		os.Stderr = w
		if err := command.WithErrorStream(w)(docker); err != nil {
			return err
		}
		return run(cmd, args)
	}
	return login
}

func rewordNotices(w io.Writer, r io.Reader) {
	reword := strings.NewReplacer("'docker log", "'muster log", "this warning. See", "this warning.")
	for lines := bufio.NewScanner(r); lines.Scan(); {
		if !strings.HasPrefix(lines.Text(), "https://docs.docker.com/") {
			fmt.Fprintln(w, reword.Replace(lines.Text()))
		}
	}
}
