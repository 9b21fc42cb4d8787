package login

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os/user"
	"path/filepath"
	"strings"

	"github.com/docker/cli/cli/config/configfile"
	"github.com/docker/cli/cli/config/credentials"
	"github.com/docker/cli/cli/config/types"

	"github.com/muster/muster/internal/textfile"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/image"
)

// For returns the login for the named image's registry, in the format of Docker's X-Registry-Auth header, or "" if
// there is none. As in Docker, the process's DOCKER_AUTH_CONFIG takes precedence over config.json. getenv is used
// for DOCKER_CONFIG (the directory of config.json) and HOME. If a credential helper fails, For passes the failure
// to the warn callback and returns no login. This is not an error, because the image may be public or already on a
// node. An unreadable config.json is an error.
func For(ctx context.Context, getenv func(string) string, name string, warn func(string)) (string, error) {
	ref, err := image.Parse(name)
	if err != nil {
		return "", err
	}
	a, err := find(ctx, directory(getenv), ref.Registry())
	if _, helper := errors.AsType[*helperError](err); helper && ctx.Err() == nil {
		warn(fmt.Sprintf("%s; continuing without credentials", err))
		return "", nil
	}
	if err != nil || a == (types.AuthConfig{}) {
		return "", err
	}
	return credential.Login{
		Username: a.Username, Password: a.Password, IdentityToken: a.IdentityToken, RegistryToken: a.RegistryToken, ServerAddress: ref.Registry(),
	}.Header(), nil
}

// Add sets the registry credentials of each container of a service, using [For] on its image.
func Add(ctx context.Context, getenv func(string) string, s *clusterpb.ServiceSpec, warn func(string)) (err error) {
	for _, c := range s.GetTask().GetContainers() {
		if c.RegistryAuth, err = For(ctx, getenv, c.GetImage(), warn); err != nil {
			return err
		}
	}
	return nil
}

// directory returns the directory of config.json, or "" for a user without a home directory.
func directory(getenv func(string) string) string {
	if dir := getenv("DOCKER_CONFIG"); dir != "" {
		return dir
	}
	home := getenv("HOME")
	if home == "" { // as in some systemd units
		u, err := user.Current()
		if err != nil || u.HomeDir == "" {
			return ""
		}
		home = u.HomeDir
	}
	return filepath.Join(home, ".docker")
}

// find returns the login for a registry, or the zero value. It uses Docker's order: DOCKER_AUTH_CONFIG, the
// registry's credential helper, the default credential store, and config.json itself.
func find(ctx context.Context, dir, host string) (types.AuthConfig, error) {
	key := host
	if host == "docker.io" {
		key = credential.HubAddress
	}
	// An empty config file object returns only the logins in DOCKER_AUTH_CONFIG.
	if a, err := configfile.New("").GetAuthConfig(key); err != nil || a != (types.AuthConfig{}) || dir == "" {
		return a, err
	}
	config, err := load(filepath.Join(dir, "config.json"))
	if err != nil {
		return types.AuthConfig{}, fmt.Errorf("read registry logins: %w", err)
	}
	// Look up both key and host, which differ only for Docker Hub. Docker stores that login under
	// credential.HubAddress, and other tools store it under docker.io.
	helper, setting := config.CredentialsStore, "credsStore"
	for _, name := range []string{host, key} {
		if own, ok := config.CredentialHelpers[name]; ok {
			helper, setting = own, "credHelpers"
		}
	}
	if helper != "" {
		a, err := queryHelper(ctx, helper, key)
		if err != nil {
			err = fmt.Errorf("%q in %s: %w", setting, config.Filename, err)
		}
		return a, err
	}
	store := credentials.NewFileStore(config)
	a, err := store.Get(key)
	if err == nil && a == (types.AuthConfig{}) {
		a, err = store.Get(host)
	}
	if err != nil || a.Auth == "" {
		return a, err
	}
	return decode(host, a)
}

// load reads a config.json, which may be missing or empty. It does not decode the logins, because a damaged login
// must not affect other registries.
func load(path string) (*configfile.ConfigFile, error) {
	config := configfile.New(path)
	data, err := textfile.Read(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := json.NewDecoder(bytes.NewReader(data)).Decode(config); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return config, nil
}

// decode splits the Auth field of a login into user name and password. Unlike Docker, it accepts a field
// without a password.
func decode(host string, a types.AuthConfig) (types.AuthConfig, error) {
	plain, err := base64.StdEncoding.DecodeString(a.Auth)
	if err != nil {
		return types.AuthConfig{}, fmt.Errorf("the login of %s is not base64: %w", host, err)
	}
	a.Username, a.Password, _ = strings.Cut(strings.TrimRight(string(plain), "\x00"), ":")
	return a, nil
}
