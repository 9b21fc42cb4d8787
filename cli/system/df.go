package system

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/image/layersize"
	systempb "github.com/muster/muster/proto/system/v1"
)

func newDiskUsageCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "df [OPTIONS]",
		Short: "Show disk usage on all nodes",
		Long: "Show disk usage on all nodes. An item stored on several nodes is counted once per node. " +
			"The totals count a layer that images share once per node.",
		Args: command.NoArgs,
	}
	var (
		format  string
		verbose bool
	)
	cmd.Flags().StringVar(&format, "format", "", `output format: table, "table TEMPLATE", json or a Go template`)
	flags.On(cmd.Flags(), &verbose, "verbose", "v", "list each item with its node")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		table, rows := summaryTable, summaryRows
		if verbose {
			table, rows = itemTable, itemRows
		}
		if err := table.Check(format); err != nil {
			return err
		}
		items, err := listWithBuildCache(cmd.Context(), env, diskKinds)
		if err != nil {
			return err
		}
		return table.Write(env.Out, format, rows(items))
	}
	return cmd
}

var diskKinds = []systempb.Kind{images, containers, volumes, logs}

var summaryTable = render.Table{
	{Field: "Type", Header: "TYPE"},
	{Field: "TotalCount", Header: "TOTAL"},
	{Field: "Active", Header: "ACTIVE"},
	{Field: "Size", Header: "SIZE"},
	{Field: "Reclaimable", Header: "RECLAIMABLE"},
}

func summaryRows(items []*systempb.Item) (rows []render.Row) {
	var counted []*systempb.Item // a layer that an image shares with the build cache counts in the earlier row
	for _, kind := range append(slices.Clip(diskKinds), buildCache) {
		var total, active int64
		for _, i := range items {
			if i.GetKind() != kind {
				continue
			}
			counted = append(counted, i)
			total++
			if i.GetActive() {
				active++
			}
		}
		size := layersize.OfItems(counted, func(i *systempb.Item) bool { return i.GetKind() == kind })
		unused := layersize.OfItems(items, func(i *systempb.Item) bool { return i.GetKind() == kind && i.GetUnused() })
		reclaimable := human.Size(unused)
		if size > 0 {
			reclaimable += fmt.Sprintf(" (%d%%)", 100*unused/size)
		}
		rows = append(rows, render.Row{"Type": headings[kind], "TotalCount": total, "Active": active, "Size": human.Size(size), "Reclaimable": reclaimable})
	}
	return rows
}

var itemTable = render.Table{
	{Field: "Type", Header: "TYPE"},
	{Field: "Name", Header: "NAME"},
	{Field: "Node", Header: "NODE"},
	{Field: "Size", Header: "SIZE"},
	{Field: "Use", Header: "USE"},
	{Field: "ID", Header: "ID", Hidden: true},
	{Field: "Bytes", Header: "BYTES", Hidden: true},
}

func itemRows(items []*systempb.Item) (rows []render.Row) {
	for _, i := range items {
		use := "kept"
		if i.GetActive() {
			use = "active"
		} else if i.GetUnused() {
			use = "unused"
		}
		rows = append(rows, render.Row{
			"Type": kindOf(i), "Name": nameOf(i), "Node": i.GetNodeName(), "Size": human.Size(i.GetSizeBytes()), "Use": use,
			"ID": i.GetId(), "Bytes": i.GetSizeBytes(),
		})
	}
	return rows
}
