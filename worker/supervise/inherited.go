package supervise

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// inheritedFD is the descriptor of the first of exec.Cmd.ExtraFiles.
const inheritedFD = 3

// Held returns a copy of the file that the running child received from [Config.Holds], possibly from an earlier daemon.
// If the child received no such file, it may have an unrelated file open at the same descriptor, so the caller must
// validate the result.
func (c *Child) Held() (*os.File, error) {
	p, _, err := adopt(c.pidFile())
	if err != nil {
		return nil, err
	}
	defer p.close()
	raw, err := p.file.SyscallConn()
	if err != nil {
		return nil, err
	}
	var fd int
	controlErr := raw.Control(func(pidfd uintptr) { fd, err = unix.PidfdGetfd(int(pidfd), inheritedFD, 0) })
	if err := errors.Join(controlErr, err); err != nil {
		return nil, fmt.Errorf("duplicate the file descriptor of %s: %w", c.cfg.Name, err)
	}
	return os.NewFile(uintptr(fd), "held by "+c.cfg.Name), nil
}
