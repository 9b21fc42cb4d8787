package delegate

import (
	"context"
	"crypto/rand"
	"net"
	"os"

	"github.com/Microsoft/go-winio"
	"golang.org/x/sys/windows"
)

// listenPrivately listens on a named pipe that only this user can open. host is the address for Docker's client.
func listenPrivately(context.Context) (l net.Listener, host string, remove func(), err error) {
	const bufferSize = 64 << 10
	token, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, "", nil, err
	}
	name := "muster-" + rand.Text()
	path := `\\.\pipe\` + name
	l, err = winio.ListenPipe(path, &winio.PipeConfig{
		SecurityDescriptor: "D:P(A;;GA;;;" + token.User.Sid.String() + ")",
		MessageMode:        true, // only this mode can signal the end of a container's stdin
		InputBufferSize:    bufferSize,
		OutputBufferSize:   bufferSize,
	})
	if err != nil {
		return nil, "", nil, err
	}
	// winio reserves the name with an instance that it never serves. Unlike Windows, Wine connects a client to it.
	if reserved, err := os.OpenFile(path, os.O_RDWR, 0); err == nil {
		_ = reserved.Close()
	}
	return l, "npipe:////./pipe/" + name, func() {}, nil
}
