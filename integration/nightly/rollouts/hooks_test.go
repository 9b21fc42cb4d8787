package rollouts

import (
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
)

// TestHooksOfComposeAndStacks runs one file as standalone containers and as a stack. Its hooks write to a volume.
func TestHooksOfComposeAndStacks(t *testing.T) {
	t.Parallel()
	rack := dockerrack.New(t)
	rack.Start()
	dockerrack.RunScript(t, rack.Client, `
		cd `+t.TempDir()+`
		echo "$PASSWORD" | docker login -u $LOGIN --password-stdin $REGISTRY
		muster swarm init --advertise-addr $MANAGER_ADDR
		cat >compose.yaml <<'END'
services:
  web:
    image: $REGISTRY/app:1
    command: [sh, -c, "echo started; exec sleep 1000"]
    init: true
    user: "1000"
    volumes: ["data:/d"]
    deploy: {update_config: {monitor: 100ms}, restart_policy: {condition: any, delay: 100ms}}
    post_start:
      - {command: chown 1000 /d, user: "0"}
      - {command: [sh, -c, 'test "$$(grep CapBnd /proc/self/status)" != "$$(grep CapBnd /proc/1/status)"'], user: "0", privileged: true}
      - {command: [sh, -c, 'printf $$WORD-$$(id -u), >>log'], working_dir: /d, environment: {WORD: up}}
    pre_stop:
      - command: sh -c 'printf down, >>/d/log'
    x-muster:
      startup: {test: test -s /d/log, start_interval: 100ms, retries: 60}
      restart_policy: {in_place: true}
volumes: {data: {}}
END
		log() { docker run --rm -v $1_data:/d:ro $REGISTRY/app:1 cat /d/log; }
		muster compose -f compose.yaml -p local up -d
		muster compose -f compose.yaml -p local down
		prints up-1000,down, log local

		muster stack deploy --with-registry-auth shop
		prints up-1000, log shop
		id=$(docker ps -q --filter name=shop_web)
		muster kill shop_web
		eventually prints '1 running' docker inspect -f '{{.RestartCount}} {{.State.Status}}' $id
		eventually prints '1 true' muster task inspect -f '{{range .Containers}}{{.RestartCount}} {{.Ready}}{{end}}' shop_web.1
		eventually prints started muster logs --previous shop_web
		muster service scale -d shop_web=0
		eventually prints up-1000,up-1000,down, log shop`)
}
