package main

import (
	"os"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox/internal/livetest"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

func readWorkflow(t *testing.T, name string) string {
	text, err := os.ReadFile("../../.github/workflows/" + name + ".yml")
	require.NoError(t, err)
	return string(text)
}

func TestOnlyTheLiveStepSeesTheSecrets(t *testing.T) {
	var workflow struct {
		Jobs map[string]struct {
			Environment string
			Steps       []struct {
				Run string
				Env map[string]string
			}
		}
	}
	weekly := readWorkflow(t, "newest")
	require.NoError(t, yaml.Unmarshal([]byte(weekly), &workflow))
	job := workflow.Jobs["live"]
	require.Equal(t, "live", job.Environment)
	step := job.Steps[len(job.Steps)-1]
	require.Equal(t, "make test-live", step.Run)
	for name := range livetest.Samples {
		if name == "AWS_SESSION_TOKEN" { // it would expire before the next run
			continue
		}
		value := step.Env[livetest.Prefix+name]
		require.Contains(t, value, "secrets."+livetest.Prefix+name+" ")
		whatsApp := !strings.HasPrefix(name, "AWS_") && !strings.HasPrefix(name, "SES_") &&
			!strings.HasPrefix(name, "RESEND_") && !strings.HasPrefix(name, "POSTMARK_")
		require.Equal(t, whatsApp, strings.HasPrefix(value, "${{ inputs.whatsapp && "), name)
	}
	require.Contains(t, step.Env[livetest.Prefix+"POSTMARK_TOKEN"], "|| 'POSTMARK_API_TEST'")
	require.Equal(t, len(step.Env), strings.Count(weekly, "secrets."+livetest.Prefix))

	// A release waits only for ci.yml.
	require.NotRegexp(t, `OUTBOX_LIVE|test-live|environment: live|workflow newest`,
		readWorkflow(t, "ci")+readWorkflow(t, "release"))
}
