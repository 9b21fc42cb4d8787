package nodes

import (
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
)

// TestNodeObjectsSurviveMembership follows the volumes and bridges of two nodes from before a cluster exists until
// after both have left it. Each step builds on the previous ones.
func TestNodeObjectsSurviveMembership(t *testing.T) {
	t.Parallel()
	rack := dockerrack.New(t)
	rack.Start()
	for _, step := range []struct{ name, script string }{
		{"without a cluster", `
			echo "$PASSWORD" | docker login -u $LOGIN --password-stdin $REGISTRY
			docker -H $WORKER volume create --label a=b data
			docker -H $WORKER network create lan
			docker -H $WORKER run --name writer --network lan -v data:/data -v /scratch $REGISTRY/app:1 sh -c 'echo kept >/data/file'
			fails 'in use by container writer' docker -H $WORKER volume rm data
			prints 'Total reclaimed space: 0B' docker -H $WORKER volume prune --all --force
			fails 'not a swarm manager' docker network create -d overlay wide
			fails 'o such object' docker inspect nothing`},
		{"a container's volume is kept", `
			muster swarm init --advertise-addr $MANAGER_ADDR
			docker -H $WORKER swarm join --token $(muster swarm join-token -q worker) $MANAGER_ADDR:2377
			eventually prints 'data node2' muster volume ls --format '{{.Name}} {{.Nodes}}'
			fails 'in use by container writer on node node2' muster volume rm data
			docker -H $WORKER rm -v writer
			fails 'belongs to node node2' docker volume rm data
			muster volume prune --all --force
			prints data docker -H $WORKER volume ls -q`},
		{"a service takes over a volume", `
			muster service create -q --name reader --mode replicated-job --with-registry-auth --mount src=data,dst=/data $REGISTRY/app:1 grep kept /data/file
			fails 'volume data' docker -H $WORKER volume rm data`},
		{"a name is reused immediately", `
			for host in $DOCKER_HOST $DOCKER_HOST $WORKER $WORKER; do
				docker -H $host volume create cache
				docker -H $host run --rm -v cache:/cache $REGISTRY/app:1 mkdir /cache/once
				docker -H $host volume rm cache
				prints '' docker -H $host volume ls -q -f name=cache
			done`},
		{"a network stays in the cluster", `
			id=$(docker network create --subnet 10.77.0.0/24 near)
			docker network connect near $(docker create --name member $REGISTRY/app:1)
			docker start member
			prints "$id member" docker network inspect -f '{{.Id}} {{range .Containers}}{{.Name}}{{end}}' near
			prints near docker network ls -f name=near --format '{{.Name}}'
			fails 'already exists' docker network create -d overlay near
			docker rm -f member
			muster service create -d --name late --replicas 0 --network near --with-registry-auth $REGISTRY/app:1
			muster service rm late
			docker network rm near
			fails 'not found' docker network inspect near`},
		{"after leaving", `
			docker -H $WORKER swarm leave --force
			prints kept docker -H $WORKER run --rm --network lan -v data:/data $REGISTRY/app:1 cat /data/file
			docker -H $WORKER volume rm data
			docker -H $WORKER network rm lan`},
	} {
		if !t.Run(step.name, func(t *testing.T) { dockerrack.RunScript(t, rack.Client, step.script) }) {
			return
		}
	}
}
