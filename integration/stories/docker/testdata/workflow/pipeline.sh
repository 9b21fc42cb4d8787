# pipeline.sh TAG builds, pushes and deploys the project. It fails if the rollout fails.
set -eu
export IMAGE="$REGISTRY/node-server:$1"
echo "$PASSWORD" | muster login -u "$USER" --password-stdin "$REGISTRY"
muster build -t "$IMAGE" .
muster push "$IMAGE"
muster rmi "$IMAGE" # the cluster must pull it with the login
muster stack deploy --with-registry-auth -c stack.yaml shop
muster logout "$REGISTRY"
