package docker

import (
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// localImageRows are the test cases for image commands. They run in order, on a node that starts without a cluster.
var localImageRows = []struct{ name, script string }{
	{"import and prune", `
		docker create --name base busybox true
		docker export base >root.tar
		old=$(gzip -1 <root.tar | docker import -c 'CMD ["echo", "old"]' - app:1)
		docker import -m new root.tar app:1
		prints "<none> $old" docker images --no-trunc -f dangling=true --format '{{.Repository}} {{.ID}}'
		prints old docker run --name old $old
		fails 'image is being used by stopped container' docker rmi $old
		prints 'Total reclaimed space: 0B' muster image prune -f
		docker rm old base
		prints "*Deleted: $old*" muster image prune -f
		prints new muster image inspect -f '{{.Comment}}' app:1
		eventually prints delete,import,import,load,tag,tag docker events --since 1 --until 0s -f type=image --format '{{.Action}}'`},
	{"an ID selects all tags to remove, and none to save", `
		docker tag app:1 copy:1
		id=$(docker images -q app:1)
		docker save -o app.tar $id
		fails '(must be forced) - image is referenced in multiple repositories' docker rmi $id
		fails '(must be forced) - image is referenced in multiple repositories' muster rmi $id
		docker rmi -f $id
		prints "Loaded image ID: sha256:$id*" docker load -i app.tar
		prints '' docker images -q copy:1
		docker rmi $id`},
	{"deployer", `
		muster swarm init --advertise-addr $ADDR
		muster user create --role deployer,stack=shop alice
		muster context export shop - --user alice >shop.context
		alice() { nsenter --net=$NETNS env -u MUSTER_HOST MUSTER_CONTEXT_DIR=$PWD/alice muster "$@"; }
		alice context import shop - <shop.context
		alice context use shop
		muster tag busybox shop/web:1
		muster save -o web.tar shop/web:1
		muster save -o busybox.tar busybox
		muster rmi shop/web:1
		fails 'permission denied' alice load -i busybox.tar
		prints '*Loaded image: shop/web:1' alice load -i web.tar
		prints '*Loaded image: shop/web:1' alice load -i web.tar
		prints shop/web alice images --format '{{.Repository}}'
		fails 'is not on this node' alice tag busybox shop/web:2
		alice tag shop/web:1 shop_db
		fails 'shop_db is from user alice' docker create --privileged shop_db true
		fails 'shop_db is from user alice' docker create -v /tmp:/host shop_db true
		fails 'shop_db is from user alice' docker create --network host shop_db true
		docker rm $(docker create --privileged $(docker images -q shop_db) true)
		muster tag shop_db shop_db
		docker create --privileged --name db shop_db true
		fails 'standalone container' alice tag shop/web:1 shop_db:2
		docker rm db
		fails 'tagged by a deployer' muster service create -d --name other --replicas 0 shop/web:1
		muster tag shop/web:1 shop/web:1
		eventually muster service create -d --name other --replicas 0 shop/web:1
		fails 'which is used by a service' alice load -i web.tar
		prints 'Untagged: shop_db:latest' alice rmi shop_db`},
}

// TestLocalImages covers untagged images, and the images of a deployer.
func TestLocalImages(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 1})
	node := rack.Nodes[0]
	client := dockerrack.Client(t, node).With("TESTDATA="+dockerrack.Testdata(""), "ADDR="+node.Addr.String(), "NETNS="+node.Path())
	rack.Start()
	fleet.Of(rack, t).Load(pack.Busybox("busybox:latest"))
	for _, row := range localImageRows {
		t.Run(row.name, func(t *testing.T) { dockerrack.RunScript(t, client, row.script) })
	}
}
