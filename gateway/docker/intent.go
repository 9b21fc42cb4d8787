package docker

import (
	"context"
	"strings"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/call"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// intentOf returns an operation's intent, or "" if it has none. The intent is the gRPC method that the operation calls
// after it has looked up its object. Every operation on a container has an intent, because the audit log records a
// denied LocateContainer only if the call carries an intent.
func intentOf(pattern string) string {
	switch pattern {
	case "POST /containers/{id}/exec", "POST /containers/{id}/attach", "GET /containers/{id}/attach/ws":
		return insidepb.InsideService_OpenSession_FullMethodName
	case "GET /containers/{id}/archive":
		return insidepb.InsideService_ReadArchive_FullMethodName
	case "PUT /containers/{id}/archive":
		return insidepb.InsideService_WriteArchive_FullMethodName
	case "HEAD /containers/{id}/archive":
		return insidepb.InsideService_StatPath_FullMethodName
	case "POST /containers/{id}/kill", "POST /containers/{id}/stop":
		return insidepb.InsideService_KillContainer_FullMethodName
	case "POST /containers/{id}/pause", "POST /containers/{id}/unpause":
		return insidepb.InsideService_PauseTask_FullMethodName
	case "POST /containers/{id}/restart":
		return controlpb.TaskService_RestartTask_FullMethodName
	case "POST /services/{id}/update":
		return controlpb.ServiceService_UpdateService_FullMethodName
	case "POST /secrets/{id}/update", "POST /configs/{id}/update":
		return controlpb.FileService_UpdateFile_FullMethodName
	}
	if strings.Contains(pattern, " /containers/{id}") {
		return containerspb.ContainerService_GetContainer_FullMethodName
	}
	return ""
}

// withIntents makes the routes send their intents. See [call.Intend].
func withIntents(routes []rest.Route) []rest.Route {
	for i, r := range routes {
		if method := intentOf(r.Pattern); method != "" && r.Handle != nil {
			routes[i].Handle = func(ctx context.Context, c *rest.Call) error { return r.Handle(call.Intend(ctx, method), c) }
		}
	}
	return routes
}
