// Package closedport has the error with which the data plane reports that the host's firewall closes a route's port.
package closedport

// Error is a port of the HTTP proxy on which the host rejects every client.
type Error struct {
	Text string
	// Commands are the shell command lines that open the port.
	Commands []string
}

// Error returns the text.
func (e *Error) Error() string { return e.Text }
