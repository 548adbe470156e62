// Command robustness records the traffic of etcd's robustness tests, and checks it with etcd's model.
//
//	robustness record FILE kubernetes|leases DURATION URL...
//	robustness check FILE [ALTERATION]
//
// The store must be empty. An alteration changes the recorded history first, to test the check.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"
)

func main() {
	var err error
	switch arguments := os.Args[1:]; {
	case len(arguments) >= 5 && arguments[0] == "record":
		err = recordTo(arguments[1], arguments[2], arguments[3], arguments[4:])
	case len(arguments) >= 2 && arguments[0] == "check":
		err = checkFile(arguments[1], arguments[2:])
	default:
		err = errors.New("usage: robustness record FILE TRAFFIC DURATION URL... | check FILE [ALTERATION]")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
}

func recordTo(path, kind, duration string, urls []string) error {
	length, err := time.ParseDuration(duration)
	if err != nil {
		return err
	}
	recorded, err := record(kind, length, urls)
	if err != nil {
		return err
	}
	text, err := json.Marshal(recorded)
	if err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}

// checkFile prints the verdict, and exits with 1 if it is a rejection.
func checkFile(path string, alterationNames []string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var recorded history
	if err := json.Unmarshal(text, &recorded); err != nil {
		return err
	}
	for _, name := range alterationNames {
		if alter := alterations[name]; alter == nil || !alter(&recorded) {
			return fmt.Errorf("could not apply the alteration %q", name)
		}
	}
	summary, err := check(&recorded)
	if err != nil {
		fmt.Println("rejected:", err)
		os.Exit(1)
	}
	fmt.Println("accepted:", summary)
	return nil
}
