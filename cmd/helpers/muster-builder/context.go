package main

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/moby/buildkit/frontend/dockerui"
	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/session/auth"
	"github.com/moby/buildkit/session/filesync"
	"github.com/moby/go-archive"
	"github.com/moby/go-archive/chrootarchive"
	"github.com/moby/moby/api/types/registry"
	"github.com/tonistiigi/fsutil"
	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/docker/rest"
)

// provideContext makes the context of POST /build available to BuildKit. It extracts an archive into dir, and serves
// that directory through s. For a classic build of an archive, it returns the Dockerfile's steps.
func provideContext(o *options, s *session.Session, dir string, body io.Reader, uploads <-chan *io.PipeReader) ([]step, error) {
	attrs := o.solve.FrontendAttrs
	switch o.remote {
	case "":
	case remoteSession:
		if o.solve.Session == "" {
			return nil, rest.Invalidf("remote=%s needs a session", remoteSession)
		}
		return nil, nil
	case remoteUpload:
		select {
		case upload := <-uploads:
			defer upload.Close()
			body = upload
		case <-time.After(uploadTimeout):
			return nil, rest.Invalidf("the build context was not uploaded")
		}
	default:
		return nil, setRemote(attrs, o.remote)
	}
	if err := extract(body, dir); err != nil {
		return nil, err
	}
	files, err := fsutil.NewFS(dir)
	if err != nil {
		return nil, err
	}
	s.Allow(filesync.NewFSSyncProvider(filesync.StaticDirSource{dockerui.DefaultLocalNameContext: files, dockerui.DefaultLocalNameDockerfile: files}))
	// The client's own session, if it has one, provides secrets and credentials.
	attrs["local-sessionid:"+dockerui.DefaultLocalNameContext] = s.ID()
	attrs["local-sessionid:"+dockerui.DefaultLocalNameDockerfile] = s.ID()
	if !o.classic {
		return nil, nil
	}
	return readSteps(dir, cmp.Or(attrs["filename"], dockerui.DefaultDockerfileName), attrs["target"])
}

// setRemote selects a context that BuildKit downloads.
func setRemote(attrs map[string]string, remote string) error {
	if strings.HasPrefix(remote, "github.com/") {
		remote = "https://" + remote
		if repository, fragment, ok := strings.Cut(remote, "#"); ok {
			remote = strings.TrimSuffix(repository, ".git") + ".git#" + fragment
		} else {
			remote = strings.TrimSuffix(repository, ".git") + ".git"
		}
	}
	_, isGit, _ := dockerui.DetectGitContext(remote, nil) // the build reports an invalid Git URL
	if _, _, isHTTP := dockerui.DetectHTTPContext(remote); !isGit && !isHTTP {
		return rest.Invalidf("the remote context must be a Git repository or an HTTP URL")
	}
	attrs[dockerui.DefaultLocalNameContext] = remote
	return nil
}

// extract unpacks an archive, which may be compressed. It runs in a chroot, so links cannot escape dir. All files
// belong to root, as in a context that a client serves.
func extract(body io.Reader, dir string) error {
	err := chrootarchive.Untar(body, dir, &archive.TarOptions{NoLchown: true, BestEffortXattrs: true})
	if err == nil {
		_, err = io.Copy(io.Discard, body) // padding
	}
	switch {
	case err == nil:
		return nil
	case strings.Contains(err.Error(), syscall.ENOSPC.Error()):
		return fmt.Errorf("extract the build context: %w", err)
	}
	return rest.Invalidf("the build context is not a complete tar archive: %v", err)
}

// logins serves the credentials of X-Registry-Config to BuildKit.
type logins struct {
	auth.UnimplementedAuthServer
	byHost map[string]registry.AuthConfig
}

// parseLogins reads the header. As Docker does, it treats an invalid header as empty.
func parseLogins(header http.Header) *logins {
	var configs map[string]registry.AuthConfig
	if data, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(header.Get("X-Registry-Config"), "=")); err == nil {
		_ = json.Unmarshal(data, &configs)
	}
	l := &logins{byHost: make(map[string]registry.AuthConfig)}
	for address, config := range configs {
		l.byHost[registryHost(address)] = config
	}
	return l
}

// registryHost returns the host of a registry address, such as https://index.docker.io/v1/.
func registryHost(address string) string {
	host, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://"), "/")
	if host == "index.docker.io" || host == "registry-1.docker.io" {
		return "docker.io"
	}
	return host
}

// Register implements session.Attachable.
func (l *logins) Register(s *grpc.Server) { auth.RegisterAuthServer(s, l) }

// Credentials implements auth.AuthServer.
func (l *logins) Credentials(_ context.Context, r *auth.CredentialsRequest) (*auth.CredentialsResponse, error) {
	login := l.byHost[registryHost(r.GetHost())]
	if login.IdentityToken != "" {
		return &auth.CredentialsResponse{Secret: login.IdentityToken}, nil
	}
	return &auth.CredentialsResponse{Username: login.Username, Secret: login.Password}, nil
}
