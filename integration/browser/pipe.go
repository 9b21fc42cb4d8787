package browser

import (
	"bufio"
	"bytes"
	"errors"
	"os"
	"os/exec"
)

// pipe carries NUL-terminated messages on Chromium's descriptors 3 and 4. Unlike a debugging port,
// it works across namespaces, and the browser exits if the test is killed.
type pipe struct {
	to, from *os.File
	reader   *bufio.Reader
}

func startPiped(cmd *exec.Cmd) (*pipe, error) {
	theirInput, to, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer theirInput.Close()
	from, theirOutput, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer theirOutput.Close()
	cmd.ExtraFiles = []*os.File{theirInput, theirOutput}
	return &pipe{to, from, bufio.NewReader(from)}, cmd.Start()
}

// Send implements cdp.WebSocketable.
func (p *pipe) Send(message []byte) error {
	_, err := p.to.Write(append(message, 0))
	return err
}

// Read implements cdp.WebSocketable.
func (p *pipe) Read() ([]byte, error) {
	message, err := p.reader.ReadBytes(0)
	return bytes.TrimSuffix(message, []byte{0}), err
}

func (p *pipe) close() { _ = errors.Join(p.to.Close(), p.from.Close()) }
