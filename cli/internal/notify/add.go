package notify

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/finding/receiver"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// maxURLFile allows for UTF-16 and blank lines.
const maxURLFile = 4 * receiver.MaxURL

var formats = flags.OneOf([]string{"json", "slack", "ntfy", "discord", "telegram", "email"}, map[string]clusterpb.ReceiverSpec_Format{
	"json": clusterpb.ReceiverSpec_FORMAT_JSON, "slack": clusterpb.ReceiverSpec_FORMAT_SLACK, "ntfy": clusterpb.ReceiverSpec_FORMAT_NTFY,
	"discord": clusterpb.ReceiverSpec_FORMAT_DISCORD, "telegram": clusterpb.ReceiverSpec_FORMAT_TELEGRAM, "email": clusterpb.ReceiverSpec_FORMAT_EMAIL,
})

func newAddCommand(env *command.Env) *cobra.Command {
	spec := new(clusterpb.ReceiverSpec)
	var urlFlag, urlFile string
	cmd := &cobra.Command{
		Use:   "add [OPTIONS] NAME",
		Short: "Add a receiver of notifications",
		Long: "Add a receiver, which is notified when a finding starts and when it ends. The URL is stored encrypted and is never shown. " +
			"Check it with \"muster notify test\".\n\nThe URL for mail is smtp://USER:PASSWORD@HOST?from=ADDRESS&to=ADDRESS",
		Args: command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			spec.Name = args[0]
			url, err := readURL(env, urlFlag, urlFile)
			if err := cmp.Or(err, receiver.Validate(spec, url)); err != nil {
				return err
			}
			if interval := receiver.Heartbeat(spec, url); interval != nil && receiver.Format(spec, url) == clusterpb.ReceiverSpec_FORMAT_NTFY {
				env.Warn(fmt.Sprintf("a heartbeat is sent every %s and counts toward the server's message quota, but ntfy does not detect a missing one: "+
					"send heartbeats to a separate receiver that monitors them", interval.AsDuration()))
			}
			return forEach(env, args, func(c receiverClient, _ string) error {
				_, err := c.CreateReceiver(cmd.Context(), &controlpb.CreateReceiverRequest{Spec: spec, Url: url})
				return err
			})
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&urlFlag, "url", "", "http or https URL to post to, or the smtp URL of a mail server")
	fs.StringVar(&urlFile, "url-file", "", "read the URL from a file, or from standard input with -")
	format := flags.Var(fs, "format", "", "json, slack, ntfy, discord, telegram or email", formats, flags.Into(&spec.Format))
	flags.Default(format, "that of a well-known host or an SMTP URL, otherwise json")
	flags.Var(fs, "heartbeat", "", "also send a heartbeat at this interval", flags.Duration, flags.Into(&spec.Heartbeat))
	fs.BoolVar(&spec.ErrorsOnly, "errors-only", false, "send only errors, their ends and automatic failovers")
	fs.BoolVar(&spec.Deploys, "deploys", false, "also send the result of each deploy and rollback")
	return cmd
}

func readURL(env *command.Env, url, path string) (string, error) {
	if (url == "") == (path == "") {
		return "", command.Misusef("specify either --url or --url-file")
	}
	if path == "" {
		return strings.TrimSpace(url), nil
	}
	data, err := command.ReadTextInput(env, path, maxURLFile)
	if err != nil { // omit the path, which may be a misplaced URL
		return "", fmt.Errorf("read --url-file: %w", cmp.Or(errors.Unwrap(err), err))
	}
	return strings.TrimSpace(string(data)), nil
}
