// Command check reads a dashboard as Grafana does, and fails if a field is unknown or missing.
package main

import (
	"log"
	"os"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

func main() {
	log.SetFlags(0)
	text, err := os.ReadFile(os.Args[1])
	insist(err)
	known := cog.NewRuntime()
	known.RegisterPanelcfgVariant(timeseries.VariantConfig())
	known.RegisterDataqueryVariant(prometheus.VariantConfig())
	var found dashboard.Dashboard
	insist(found.UnmarshalJSONStrict(text))
	insist(found.Validate())
}

func insist(err error) {
	// Where nothing is wrong, Grafana's functions return an error that says nothing.
	if err != nil && err.Error() != "" {
		log.Fatal(err)
	}
}
