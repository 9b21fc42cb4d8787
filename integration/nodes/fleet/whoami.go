package fleet

import (
	"fmt"
	"strings"

	"github.com/muster/muster/integration/nodes"
)

// Asked is a response from nginx's /whoami: the replica and the client address that it saw.
type Asked struct{ Replica, Client string }

// Ask requests /whoami n times from one host and returns the responses.
func Ask(from *nodes.Namespace, url string, n int) (answers []Asked, err error) {
	for range n {
		body, err := from.Get(url)
		if err != nil {
			return answers, err
		}
		replica, client, ok := strings.Cut(strings.TrimSpace(body), " ")
		if !ok {
			return answers, fmt.Errorf("%s returned %q, want a replica and a client address", url, body)
		}
		answers = append(answers, Asked{replica, client})
	}
	return answers, nil
}

// Replicas counts the distinct replicas in the responses.
func Replicas(answers []Asked) int {
	seen := make(map[string]bool)
	for _, a := range answers {
		seen[a.Replica] = true
	}
	return len(seen)
}
