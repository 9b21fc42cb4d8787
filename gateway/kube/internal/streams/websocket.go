package streams

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cri-streaming/pkg/streaming/remotecommand"
	"k8s.io/streaming/pkg/httpstream/wsstream"
	utilexec "k8s.io/utils/exec"
)

// protocolV5 is the WebSocket protocol that can close the standard input. remotecommand serves only the older ones.
const protocolV5 = "v5.channel.k8s.io"

// The channels of protocolV5.
const (
	stdinChannel = iota
	stdoutChannel
	stderrChannel
	statusChannel
	resizeChannel
	channelCount
)

// serveWebSocket runs a session over protocolV5.
func serveWebSocket(w http.ResponseWriter, r *http.Request, s *session, options *remotecommand.Options) {
	channels := make([]wsstream.ChannelType, channelCount) // a channel is ignored unless its type is set below
	for channel, used := range map[int]bool{
		stdinChannel: options.Stdin, stdoutChannel: options.Stdout, stderrChannel: options.Stderr, statusChannel: true, resizeChannel: options.TTY,
	} {
		if used && (channel == stdinChannel || channel == resizeChannel) {
			channels[channel] = wsstream.ReadChannel
		} else if used {
			channels[channel] = wsstream.WriteChannel
		}
	}
	conn := wsstream.NewConn(map[string]wsstream.ChannelProtocolConfig{protocolV5: {Binary: true, Channels: channels}})
	conn.SetIdleTimeout(idleTimeout)
	_, streams, err := conn.Open(w, r)
	if err != nil {
		return // the handshake has written its error
	}
	defer conn.Close()
	t := terminal{stdin: streams[stdinChannel], stdout: streams[stdoutChannel], stderr: streams[stderrChannel]}
	if options.TTY {
		t.sizes = decodeSizes(r.Context(), streams[resizeChannel])
	}
	status := statusOf(s.run(r.Context(), t))
	_ = json.NewEncoder(streams[statusChannel]).Encode(status) // fails if the client has disconnected
}

func decodeSizes(ctx context.Context, r io.Reader) <-chan remotecommand.TerminalSize {
	sizes := make(chan remotecommand.TerminalSize)
	go func() {
		defer close(sizes)
		for decoder := json.NewDecoder(r); ; {
			var size remotecommand.TerminalSize
			if decoder.Decode(&size) != nil {
				return
			}
			select {
			case sizes <- size:
			case <-ctx.Done():
				return
			}
		}
	}()
	return sizes
}

// statusOf returns the result of a session as a Status, from which clients read the exit code.
func statusOf(err error) metav1.Status {
	if err == nil {
		return metav1.Status{Status: metav1.StatusSuccess}
	}
	exit, ok := errors.AsType[utilexec.CodeExitError](err)
	if !ok {
		return apierrors.NewInternalError(err).Status()
	}
	return metav1.Status{
		Status: metav1.StatusFailure, Reason: remotecommand.NonZeroExitCodeReason, Message: "command terminated with non-zero " + exit.Error(),
		Details: &metav1.StatusDetails{Causes: []metav1.StatusCause{{Type: remotecommand.ExitCodeCauseType, Message: strconv.Itoa(exit.Code)}}},
	}
}
