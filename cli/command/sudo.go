package command

import (
	"context"
	"errors"
	"os"
	"sync"
	"syscall"
)

// sudoPasswords obtains the passwords that sudo requires on remote hosts. It prompts once for each account, and never
// sends one account's typed password to another.
type sudoPasswords struct {
	env *Env
	// visible is true if the user would see a prompt. Shell completion has a terminal as its input, but discards stderr.
	visible bool
	// terminal is the path of the controlling terminal, from which the password is read if stdin is redirected.
	terminal string

	mu    sync.Mutex
	typed map[string]string
}

func (p *sudoPasswords) get(ctx context.Context, account string) (string, error) {
	if password := p.env.Getenv("MUSTER_SUDO_PASSWORD"); password != "" {
		return password, nil
	}
	prompt := &Env{In: p.env.In, Err: p.env.Err}
	if !prompt.AtTerminal() {
		if terminal, err := os.OpenFile(p.terminal, os.O_RDONLY|syscall.O_NOCTTY, 0); err == nil {
			defer terminal.Close()
			prompt.In = terminal
		}
	}
	if !p.visible || !prompt.AtTerminal() {
		return "", errors.New("sudo requires a password: run the command in a terminal, or set MUSTER_SUDO_PASSWORD")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if password, ok := p.typed[account]; ok {
		return password, nil
	}
	password, err := ReadSecret(ctx, prompt, "sudo password for "+account+": ")
	if err != nil {
		return "", err
	}
	if p.typed == nil {
		p.typed = make(map[string]string)
	}
	p.typed[account] = password
	return password, nil
}
