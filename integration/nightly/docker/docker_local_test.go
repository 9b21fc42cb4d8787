package docker

// containerRows are TestDockerCLI's test cases for container commands. They require the service web to have a task on
// each node.
var containerRows = []dockerRow{
	{command: "ps", script: `
		prints "web.* $REGISTRY/app:1 \"sh -c * Up *(virtual *" docker ps --size --format '{{.Names}} {{.Image}} {{.Command}} {{.Status}} {{.Size}}'
		prints running docker -H $WORKER ps --filter network=front --format '{{.State}}'`},
	{command: "inspect", script: `
		prints 'running *VERSION=1* 10.200.0.*' docker inspect -f '{{.State.Status}} {{.Config.Env}} {{.NetworkSettings.Networks.front.IPAddress}}' $(container web)
		for task in $(running web '{{.ID}}'); do
			prints "/web.?.$task" docker inspect -f '{{.Name}}' $(docker inspect -f '{{.Status.ContainerStatus.ContainerID}}' $task)
		done
		prints web docker inspect -f '{{.Spec.Name}}' web`},
	{command: "logs", script: `prints '2*Z hello' docker logs --timestamps $(container web)`},
	{command: "exec", script: `
		web=$(container web) far=$(DOCKER_HOST=$WORKER container web)
		prints "$far 7 /tmp b" docker exec -u 7 -w /tmp -e A=b $far sh -c 'echo $HOSTNAME $(id -u) $PWD $A'
		test "$(seq 200000 | docker exec -i $web cat | cksum)" = "$(seq 200000 | cksum)"
		prints 3 sh -c "yes | docker exec -i $web sh -c 'echo no >&2; exit 3' 2>/dev/null; echo \$?"
		prints '/dev/pts/*' docker exec -t $web readlink /proc/self/fd/1
		fails 'not found' docker exec $web nothing
		docker exec -d $web ln -s tmp /site
		eventually docker exec $web test -L /site`},
	{command: "top", script: `
		web=$(container web)
		docker exec $web sleep 600 &
		eventually prints '*sleep 600*' docker top $web
		kill -9 $! # which hangs up the command
		processes() { docker top $web | awk '{print $8}'; }
		eventually prints CMD,httpd processes`},
	{command: "cp", script: `
		web=$(container web)
		echo copied >file
		docker cp file $web:/site
		prints copied docker exec $web cat /tmp/file
		docker cp -L $web:/site whole
		docker cp $web:/tmp/. content
		prints copied,copied cat whole/file content/file
		fails 'Could not find the file' docker cp $web:/nothing .`},
	{command: "stats", want: `web\.\S+ +[\d.]+% +[1-9][\d.]*[KM]iB / `, script: `docker stats --no-stream`},
	{command: "attach", script: `
		muster service create -q --name shell --replicas 3 --stdin --restart-condition none --constraint node.role==manager \
			--with-registry-auth --update-monitor 100ms --stop-signal TERM $REGISTRY/app:1 sh
		echo 'echo attached; exit 4' | fails attached docker attach $(container shell | head -1)`},
	{command: "pause", script: `
		docker pause $(container web)
		prints 'Up * (Paused)' docker ps --filter name=web --format '{{.Status}}'`},
	{command: "unpause", script: `docker exec $(docker unpause $(container web)) true`},
	{command: "stop", script: `prints exited docker inspect -f '{{.State.Status}}' $(docker stop -t 0 $(container shell | tail -1))`},
	{command: "kill", script: `
		docker kill $(docker pause $(container shell | tail -1))
		eventually prints '' container shell`},
	{command: "wait", script: `
		prints 137,137,4 docker wait $(docker ps -aq --filter name=shell)
		muster service rm shell`},
	{command: "create", script: `prints created docker inspect -f '{{.State.Status}}' $(docker create --name once $(docker inspect -f '{{.Image}}' $(container web)))`},
	{command: "rm", script: `
		fails 'belongs to a task' docker rm $(container web)
		prints once docker rm once`},
}

// imageRows are TestDockerCLI's test cases for image commands. They require a registry login, and a service that runs
// app:1.
var imageRows = []dockerRow{
	{command: "tag", script: `
		docker pull $REGISTRY/app:1 # docker gave the service a digest, which brings no tag to a node
		docker tag $REGISTRY/app:1 $REGISTRY/copy:a
		prints a muster image ls --format '{{.Tag}}' $REGISTRY/copy`},
	{command: "push", want: `a: digest: sha256:\w{64} size: \d+`, script: `
		fails 'muster login' docker --config nobody push $REGISTRY/copy:a
		docker push $REGISTRY/copy:a`},
	{command: "pull", want: `Downloaded newer image for \S+/copy:a`, script: `
		fails 'does not have it' docker pull $REGISTRY/copy:b
		docker -H $WORKER pull $REGISTRY/copy:a`},
	{command: "images", script: `prints "a $(muster image ls -q $REGISTRY/copy)" docker -H $WORKER images --format '{{.Tag}} {{.ID}}' $REGISTRY/copy`},
	{command: "image inspect", script: `prints 'linux *VERSION=1*' docker image inspect -f '{{.Os}} {{.Config.Env}}' $REGISTRY/copy:a`},
	{command: "history", script: `prints "*$(muster image ls -q $REGISTRY/copy)*" docker history $REGISTRY/copy:a`},
	{command: "save", script: `
		docker save -o copy.tar $REGISTRY/copy
		prints '*/copy:a*' tar xOf copy.tar manifest.json`},
	{command: "rmi", script: `
		prints "Untagged: $REGISTRY/copy:a" docker rmi $REGISTRY/copy:a
		fails 'is used by' docker rmi $REGISTRY/app:1`},
	{command: "load", script: `
		prints "Loaded image: $REGISTRY/copy:a" docker load -i copy.tar
		echo text | fails 'image archive' docker load`},
	{command: "image prune", script: `
		tar cf layer.tar -T /dev/null
		echo '{"os":"linux","architecture":"'$(docker version -f '{{.Server.Arch}}')'",
			"rootfs":{"type":"layers","diff_ids":["sha256:'$(sha256sum <layer.tar | cut -c-64)'"]}}' >image.json
		echo '[{"Config":"image.json","RepoTags":["spare:1"],"Layers":["layer.tar"]}]' >manifest.json
		tar c manifest.json image.json layer.tar | docker load
		prints '*untagged: spare:1' docker image prune --all --force
		prints '1*' muster image ls --format '{{.Tag}}' $REGISTRY/app`},
}
