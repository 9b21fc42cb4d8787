package docker

import (
	"strings"
)

// Each row is one test case of TestDockerCLI. Where possible, muster reads back docker's changes, so that two bugs in
// the Engine API cannot cancel out.

var swarmRows = []dockerRow{
	{command: "version", script: `prints '1.51 1.24 linux' docker version -f '{{.Server.APIVersion}} {{.Server.MinAPIVersion}} {{.Server.Os}}'`},
	{command: "swarm init", want: `docker swarm join --token MSTR-1-\S+ [\d.]+:2377`, script: `
		prints '*Swarm: inactive*' docker info
		fails 'not a swarm manager' docker node ls
		docker swarm init --advertise-addr $MANAGER_ADDR
		eventually prints 'node1 Leader' muster node ls --format '{{.Hostname}} {{.ManagerStatus}}'`},
	{command: "swarm join-token", script: `
		old=$(docker swarm join-token -q worker)
		new=$(docker swarm join-token -q --rotate worker)
		test $new != $old
		prints $new muster swarm join-token -q worker
		prints "*$(muster swarm join-token -q manager) $MANAGER_ADDR:2377*" docker swarm join-token manager`},
	{command: "swarm join", want: `joined a swarm as a worker`, script: `
		docker -H $WORKER swarm join --token $(docker swarm join-token -q worker) $MANAGER_ADDR:2377
		eventually prints 'node1 Ready,node2 Ready' muster node ls --format '{{.Hostname}} {{.Status}}'
		fails 'not a swarm manager' docker -H $WORKER node ls`},
	{command: "swarm update", script: `
		docker swarm update --task-history-limit 7 --cert-expiry 48h
		prints '7 48h0m0s' docker info -f '{{with .Swarm.Cluster.Spec}}{{.Orchestration.TaskHistoryRetentionLimit}} {{.CAConfig.NodeCertExpiry}}{{end}}'`},
	{command: "swarm update --autolock", want: `SWMKEY-1-`, script: `docker swarm update --autolock`},
	{command: "swarm unlock-key", script: `
		old=$(docker swarm unlock-key -q)
		new=$(docker swarm unlock-key -q --rotate)
		test $new != $old
		prints $new muster swarm unlock-key -q
		docker swarm update --autolock=false
		fails 'no unlock key is set' docker swarm unlock-key`},
	// TestEncryptionAtRest covers this command on a manager that is locked.
	{command: "swarm unlock", script: `
		fails 'not locked' docker swarm unlock`},
	{command: "swarm ca", want: `^-----BEGIN CERTIFICATE-----\n[^-]+-----END CERTIFICATE-----\n$`, script: `docker swarm ca`},
	{command: "swarm ca --rotate", script: `
		old=$(docker swarm ca)
		docker swarm ca --rotate
		test "$(muster swarm ca)" != "$old"
		prints 'Ready,Ready' docker node ls --format '{{.TLSStatus}}'`},
	{command: "login", want: `Login Succeeded`, script: `
		echo wrong | fails 'Error response from daemon' docker login -u $LOGIN --password-stdin $REGISTRY
		echo "$PASSWORD" | docker login -u $LOGIN --password-stdin $REGISTRY`},
}

// fileRows returns the rows for secrets or configs. They leave behind an object named "kept", whose
// content is "a KIND".
func fileRows(kind string) []dockerRow {
	row := func(verb, script string) dockerRow {
		return dockerRow{command: kind + " " + verb, script: strings.ReplaceAll(script, "KIND", kind)}
	}
	data := map[string]string{"secret": "", "config": "a config"}[kind]
	return []dockerRow{
		row("create", `
			id=$(echo a KIND | docker KIND create --label tier=web kept -)
			prints $id muster KIND inspect -f '{{.ID}}' kept
			echo x | docker KIND create spare -
			echo x | fails AlreadyExists docker KIND create spare -`),
		row("ls", `
			prints kept,spare docker KIND ls --format '{{.Name}}'
			prints kept docker KIND ls --filter label=tier=web --format '{{.Name}}'`),
		row("inspect", `prints 'web:`+data+`' docker KIND inspect -f '{{.Spec.Labels.tier}}:{{printf "%s" .Spec.Data}}' kept`),
		row("rm", `
			docker KIND rm spare
			prints kept muster KIND ls --format '{{.Name}}'`),
	}
}

// serviceRows are the rows for service commands. They leave the service web running, with a task on each node. docker
// waits for services to converge, so later commands do not have to wait.
var serviceRows = []dockerRow{
	{command: "network create", script: `
		docker network create -d overlay --subnet 10.200.0.0/24 --label tier=web front
		prints '10.200.0.0/24' muster network inspect -f '{{(index .IPAM.Config 0).Subnet}}' front`},
	{command: "service create", script: `
		docker service create --name web --with-registry-auth --network front -p 8080:80 --secret kept --config kept \
			--replicas-max-per-node 1 --update-monitor 100ms --rollback-monitor 100ms --label tier=web $REGISTRY/app:1
		prints 'web.1* Running*' running web '{{.Name}} {{.CurrentState}}'
		prints 'a config,a secret' muster exec web.1 cat /run/secrets/kept /kept
		prints '*job complete*' docker service create --name once --with-registry-auth --mode replicated-job $REGISTRY/app:1 true`},
	{command: "service update", script: `
		muster service update -q --priority 5 web
		docker service update --image $REGISTRY/app:2 --env-add COLOR=red web
		prints '2 red' muster exec web.1 sh -c 'echo $VERSION $COLOR'
		prints 5 muster service inspect -f '{{.Spec.Priority}}' web`},
	{command: "service rollback", script: `
		docker service rollback web
		prints 1 muster exec web.1 sh -c 'echo $VERSION $COLOR'`},
	{command: "service update --force", script: `
		old=$(running web '{{.ID}}')
		docker service update --force web
		test $(running web '{{.ID}}') != $old`},
	{command: "service scale", script: `
		old=$(running web '{{.ID}}')
		docker service scale web=2
		prints 'node1 Running*,node2 Running*' running web '{{.Node}} {{.CurrentState}}'
		prints "*$old*" running web '{{.ID}}'`},
	{command: "service ls", script: `
		prints 'once 0/0 (1/1 completed) ,web 2/2 (max 1 per node) ?:8080->80/tcp' docker service ls --format '{{.Name}} {{.Replicas}} {{.Ports}}'
		prints web docker service ls --filter label=tier --format '{{.Name}}'`},
	{command: "service ps", script: `
		prints 'web.1 node? Running*,web.2 node? Running*' docker service ps -f desired-state=running --format '{{.Name}} {{.Node}} {{.CurrentState}}' web
		prints "*$REGISTRY/app:2*" docker service ps -f desired-state=shutdown web`},
	{command: "service inspect", want: `(?s)Replicas:\s+2.*/app:1@sha256:.*Networks: front.*PublishedPort = 8080`, script: `
		docker service inspect --pretty web
		fails 'no such service' docker service inspect nothing`},
	{command: "service logs", script: `
		eventually prints 'web.1.*@node? *| hello,web.2.*@node? *| hello' docker service logs web
		eventually prints hello docker service logs --raw $(running web '{{.ID}}' | head -1)`},
	{command: "service rm", script: `
		docker service rm once
		prints web muster service ls --format '{{.Name}}'`},
}

var nodeRows = []dockerRow{
	{command: "node ls", script: `
		prints 'node1 true Ready Leader,node2 false Ready ' docker node ls --format '{{.Hostname}} {{.Self}} {{.Status}} {{.ManagerStatus}}'
		prints node2 docker node ls --filter role=worker --format '{{.Hostname}}'`},
	{command: "node inspect", want: `(?s)Hostname:\s+node1.*Leader:\s+Yes`, script: `
		docker node inspect --pretty self
		prints $WORKER_ADDR docker node inspect -f '{{.Status.Addr}}' node2`},
	{command: "node ps", script: `prints 'web.? node2' docker node ps -f desired-state=running --format '{{.Name}} {{.Node}}' node2`},
	{command: "node update", script: `
		docker node update --label-add zone=b --availability pause node2
		prints 'b pause' muster node inspect -f '{{.Spec.Labels.zone}} {{.Spec.Availability}}' node2
		docker node update --availability active node2`},
	{command: "node promote", script: `
		docker node promote node2
		prints manager docker node inspect -f '{{.Spec.Role}}' node2
		muster node promote node2 # waits for the vote`},
	{command: "node demote", script: `
		docker node demote node2
		prints worker docker node inspect -f '{{.Spec.Role}}' node2
		muster node demote node2`},
}

var networkRows = []dockerRow{
	{command: "network ls", script: `prints 'front overlay,ingress overlay' docker network ls -f scope=swarm --format '{{.Name}} {{.Driver}}'`},
	{command: "network inspect", script: `prints '10.200.0.* 2' docker network inspect -v -f '{{.Services.web.VIP}} {{len .Services.web.Tasks}}' front`},
	{command: "network connect", script: `
		docker network create -d overlay --attachable --subnet 10.201.0.0/24 side
		docker network connect side $(container web)
		prints '*web.?:*10.201.0.*' muster network inspect --pretty side`},
	{command: "network disconnect", script: `
		docker network disconnect side $(container web)
		eventually prints 0 muster network inspect -v -f '{{len .Services}}' side`},
	{command: "network rm", script: `
		fails web docker network rm front
		docker network rm side
		prints front muster network ls -f type=custom --format '{{.Name}}'`},
	{command: "network prune", want: `Deleted Networks:\nunused\n`, script: `
		docker network create -d overlay unused
		docker network prune --force
		prints front muster network ls -f type=custom --format '{{.Name}}'`},
}

var volumeRows = []dockerRow{
	{command: "volume create", script: `
		for name in data cache spare; do docker volume create --label use=$name $name; done
		prints cache,data,spare muster volume ls --format '{{.Name}}'`},
	{command: "volume ls", script: `prints 'local data' docker volume ls -f label=use=data --format '{{.Driver}} {{.Name}}'`},
	{command: "volume inspect", script: `prints 'local cache' docker volume inspect -f '{{.Driver}} {{.Labels.use}}' cache`},
	{command: "volume update", script: `
		docker volume create --type mount --group db clustered
		docker volume update --availability pause clustered
		prints '*"Availability": "pause"*' muster volume inspect clustered
		docker volume rm clustered`},
	{command: "volume rm", script: `
		docker volume rm spare
		eventually prints cache,data muster volume ls --format '{{.Name}}'`},
	{command: "volume prune", want: `Deleted Volumes:\ncache\n`, script: `
		docker volume prune --force --all --filter label=use=cache
		eventually prints data muster volume ls --format '{{.Name}}'`},
}

var systemRows = []dockerRow{
	{command: "info", want: `(?s)Running: 1\n.*Swarm: active.*Is Manager: true.*Managers: 1\s+Nodes: 2.*Name: node1`, script: `
		docker info
		prints 'active false' docker -H $WORKER info -f '{{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}}'`},
	{command: "events", script: `
		docker events --since 1h --filter type=config --format '{{.Action}} {{.Actor.Attributes.name}}' >events 2>&1 &
		trap "kill $!" EXIT
		eventually prints 'create kept,create spare,remove spare' cat events
		echo x | muster config create live -
		eventually prints 'create live' tail -1 events`},
	{command: "system df", want: `Images +[1-9].*MB.*\nContainers +[1-9]\d* +1 .*\nLocal Volumes +1 (?s:.*)\nfilled `, script: `
		docker service create -q --name fill --mode replicated-job --constraint node.role==manager --mount source=filled,target=/v \
			--with-registry-auth $REGISTRY/app:1 touch /v/file
		eventually prints '*Local Volumes 1*' docker system df --format '{{.Type}} {{.TotalCount}}'
		docker system df
		docker system df -v
		docker service rm fill`},
}

var stackRows = []dockerRow{
	{command: "stack config", instead: "works, but does not contact the daemon", want: `image: [\d.]+:5000/app:1`, script: `
		docker stack config -c "$TESTDATA/shop.yml"`},
	{command: "stack deploy", script: `
		deploy() { docker stack deploy --detach=false --with-registry-auth --prune -c "$TESTDATA/shop.yml" shop; }
		deploy
		eventually prints '* 2' muster exec shop_front.1 wget -qO- http://back
		muster exec shop_front.1 cmp /run/secrets/key /page
		task=$(running shop_front '{{.ID}}')
		deploy
		prints $task running shop_front '{{.ID}}'`},
	{command: "stack ls", script: `prints 'shop 2' docker stack ls --format '{{.Name}} {{.Services}}'`},
	{command: "stack services", script: `prints 'shop_back 1/1,shop_front 1/1' docker stack services --format '{{.Name}} {{.Replicas}}' shop`},
	{command: "stack ps", script: `prints 'shop_back.1 Running,shop_front.1 Running' docker stack ps --format '{{.Name}} {{.DesiredState}}' shop`},
	{command: "stack rm", script: `
		docker stack rm --detach=false shop
		for noun in service network secret config; do
			prints '' muster $noun ls -q --filter label=com.docker.stack.namespace=shop
		done`},
}

var leavingRows = []dockerRow{
	{command: "swarm leave", script: `
		fails force docker swarm leave
		docker -H $WORKER swarm leave
		prints inactive docker -H $WORKER info -f '{{.Swarm.LocalNodeState}}'
		prints node1 muster node ls --format '{{.Hostname}}'`},
	{command: "node rm", script: `
		docker -H $WORKER swarm join --token $(docker swarm join-token -q worker) $MANAGER_ADDR
		eventually prints Ready,Ready muster node ls --format '{{.Status}}'
		fails force docker node rm node2
		docker node rm --force node2
		prints node1 muster node ls --format '{{.Hostname}}'`},
	{command: "swarm leave --force", script: `
		docker swarm leave --force
		fails 'not a swarm manager' docker service ls`},
}
