package rowbell

import (
	"encoding/json"
	"os"
	"testing"
)

// The libraries for Node and Python read the same file.
func TestEndings(t *testing.T) {
	file, err := os.ReadFile("../tests/schema/workers/endings.json")
	if err != nil {
		t.Fatal(err)
	}
	var statements map[string][]string
	if err := json.Unmarshal(file, &statements); err != nil {
		t.Fatal(err)
	}
	for ending, want := range map[string]error{"commit": errCommitRefused, "rollback": errRolledBack, "none": nil} {
		for _, sql := range statements[ending] {
			if got := endingIn(sql); got != want {
				t.Errorf("%q: got %v, want %s", sql, got, ending)
			}
		}
	}
}
