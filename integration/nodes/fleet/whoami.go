package fleet

import (
	"fmt"
	"strings"

	"github.com/muster/muster/integration/nodes"
)

// Asked is a response from nginx's /whoami: the replica and the client address that it saw.
type Asked struct{ Replica, Client string }

// Ask requests /whoami n times from one host and returns the responses.
func Ask(from *nodes.Namespace, url string, n int) (responses []Asked, err error) {
	for range n {
		body, err := from.Get(url)
		if err != nil {
			return responses, err
		}
		replica, client, ok := strings.Cut(strings.TrimSpace(body), " ")
		if !ok {
			return responses, fmt.Errorf("%s returned %q, want a replica and a client address", url, body)
		}
		responses = append(responses, Asked{replica, client})
	}
	return responses, nil
}

// Replicas counts the distinct replicas in the responses.
func Replicas(responses []Asked) int {
	seen := make(map[string]bool)
	for _, a := range responses {
		seen[a.Replica] = true
	}
	return len(seen)
}
