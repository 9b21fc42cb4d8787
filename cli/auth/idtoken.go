package auth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/https"
)

const (
	idTokenVar = "MUSTER_ID_TOKEN" //nolint:gosec // the name of a variable
	// GitHub's runner sets these variables for a job with the permission "id-token: write", and Forgejo's for a job with
	// enable-openid-connect.
	runnerURLVar, runnerBearerVar = "ACTIONS_ID_TOKEN_REQUEST_URL", "ACTIONS_ID_TOKEN_REQUEST_TOKEN"

	maxIDToken    = 12 << 10 // bytes; managers limit the messages of unauthenticated clients
	runnerTimeout = 20 * time.Second
)

// findIDToken returns the job's ID token from a file, a variable or the runner, in this order.
func findIDToken(ctx context.Context, env *command.Env, path, audience string) (idToken string, err error) {
	switch {
	case path != "":
		var data []byte
		data, err = command.ReadTextInput(env, path, maxIDToken)
		idToken = string(data)
		if err != nil && strings.HasPrefix(path, "eyJ") { // the error would quote the token
			err = command.Misusef("--id-token-file takes a path: pass the token itself in $%s", idTokenVar)
		}
	case env.Getenv(idTokenVar) != "":
		idToken = env.Getenv(idTokenVar)
	case env.Getenv(runnerURLVar) != "":
		client := https.NewClient(nil, env.Dial, runnerTimeout)
		idToken, err = requestIDToken(ctx, client, env.Getenv(runnerURLVar), env.Getenv(runnerBearerVar), audience)
		if err != nil {
			err = fmt.Errorf("request an ID token from the runner: %w", err)
		}
	default:
		err = command.Misusef(`no ID token: set $%s or --id-token-file to a token with the audience %s; on GitHub, give the job the permission "id-token: write"`,
			idTokenVar, audience)
	}
	if err != nil {
		return "", err
	}
	if len(idToken) > maxIDToken {
		return "", command.Misusef("the ID token is larger than %d KiB", maxIDToken>>10)
	}
	idToken = strings.TrimSpace(idToken)
	if idToken == "" {
		return "", command.Misusef("the ID token is empty: check the step that requests it")
	}
	return idToken, nil
}

// requestIDToken requests an ID token from the token service of GitHub Actions.
func requestIDToken(ctx context.Context, client *http.Client, url, bearer, audience string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return "", fmt.Errorf("$%s is not a URL", runnerURLVar)
	}
	query := request.URL.Query()
	query.Set("audience", audience)
	request.URL.RawQuery = query.Encode()
	request.Header.Set("Authorization", "Bearer "+bearer)
	data, err := https.Fetch(client, request, retryTimeout)
	if err != nil {
		return "", err
	}
	var body struct{ Value string }
	if json.Unmarshal(data, &body) != nil || body.Value == "" {
		return "", errors.New("the response has no token")
	}
	return body.Value, nil
}
