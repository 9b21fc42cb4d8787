// Ssh stands in for OpenSSH's client, which Wine does not have. It runs one command, with the keys "user" and "host.pub"
// of the directory $SSH_KEYS. It ignores all options but the user.
package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
)

const exitNoConnection = 255

func main() {
	err := run(os.Args[1:])
	if exit, ok := errors.AsType[*ssh.ExitError](err); ok {
		os.Exit(exit.ExitStatus())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "ssh:", err)
		os.Exit(exitNoConnection)
	}
}

func run(args []string) error {
	user, host := slices.Index(args, "-l"), slices.Index(args, "--")
	if user < 0 || host < 0 || slices.Contains(args, "-G") {
		return fmt.Errorf("unsupported arguments %q", args)
	}
	config, err := loadConfig(args[user+1], os.Getenv("SSH_KEYS"))
	if err != nil {
		return err
	}
	client, err := ssh.Dial("tcp", net.JoinHostPort(args[host+1], "22"), config)
	if err != nil {
		return err
	}
	defer client.Close()
	session, err := client.NewSession()
	if err != nil {
		return err
	}
	session.Stdin, session.Stdout, session.Stderr = os.Stdin, os.Stdout, os.Stderr
	return session.Run(strings.Join(args[host+2:], " "))
}

func loadConfig(user, dir string) (*ssh.ClientConfig, error) {
	private, errPrivate := os.ReadFile(filepath.Join(dir, "user"))
	public, errPublic := os.ReadFile(filepath.Join(dir, "host.pub"))
	signer, errSigner := ssh.ParsePrivateKey(private)
	hostKey, _, _, _, errHost := ssh.ParseAuthorizedKey(public)
	config := &ssh.ClientConfig{User: user, Auth: []ssh.AuthMethod{ssh.PublicKeys(signer)}, HostKeyCallback: ssh.FixedHostKey(hostKey)}
	return config, errors.Join(errPrivate, errPublic, errSigner, errHost)
}
