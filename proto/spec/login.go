package spec

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/image"
)

// ImageLogin returns the registry login for the image of c or for an image that c mounts. A container has only
// one login. A mounted image from another registry gets that login only if the login names that registry.
func ImageLogin(c *clusterpb.ContainerSpec, name string) string {
	login, _ := credential.Parse(c.GetRegistryAuth()) // an invalid login names no registry
	host := credential.Host(login.ServerAddress)
	if host == credential.Host(credential.HubAddress) {
		host = "docker.io"
	}
	if registry := image.RegistryOf(name); registry == image.RegistryOf(c.GetImage()) || registry == host {
		return c.GetRegistryAuth()
	}
	return ""
}
