package smtp_test

import (
	"context"
	"encoding/base64"
	"io"
	"math/rand/v2"
	"mime"
	"mime/multipart"
	"regexp"
	"slices"
	"strings"
	"testing"

	gosmtp "github.com/emersion/go-smtp"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

// part is a leaf of a mail, and the multipart types around it.
type part struct {
	within, kind, disposition, name, id string
	content                             []byte
}

// leaves takes a body apart.
func leaves(t *testing.T, within, contentType string, body io.Reader) (found []part) {
	t.Helper()
	_, parameters, err := mime.ParseMediaType(contentType)
	require.NoError(t, err)
	reader := multipart.NewReader(body, parameters["boundary"])
	for {
		p, err := reader.NextPart() // it undoes quoted-printable
		if err == io.EOF {
			return found
		}
		require.NoError(t, err)
		kind, _, err := mime.ParseMediaType(p.Header.Get("Content-Type"))
		require.NoError(t, err)
		if inner, ok := strings.CutPrefix(kind, "multipart/"); ok {
			found = append(found, leaves(t, within+" "+inner, p.Header.Get("Content-Type"), p)...)
			continue
		}
		leaf := part{within: within, kind: kind, name: p.FileName(), id: p.Header.Get("Content-Id")}
		leaf.disposition, _, _ = mime.ParseMediaType(p.Header.Get("Content-Disposition"))
		leaf.content, err = io.ReadAll(p)
		require.NoError(t, err)
		if p.Header.Get("Content-Transfer-Encoding") == "base64" {
			leaf.content, err = base64.StdEncoding.DecodeString(string(leaf.content))
			require.NoError(t, err)
		}
		found = append(found, leaf)
	}
}

func bytesOf(n int) []byte {
	random, content := rand.NewChaCha8([32]byte{1}), make([]byte, n)
	_, _ = random.Read(content)
	return content
}

func TestFiles(t *testing.T) {
	server := startServer(t, false, func(s *gosmtp.Server) { s.MaxMessageBytes = 10 << 20 })
	sender := plainSender(t, server.port)
	invoice, logo := bytesOf(1<<20+1), []byte(".\r\n.\r\n\x00\xff")
	e := mail()
	e.HTML = `<img src="cid:logo.png">`
	e.Files = []email.File{
		{Name: "Rechnung für Ana.pdf", ContentType: "application/pdf", Content: invoice},
		{Name: "logo.png", ContentType: "image/png", Content: logo, ContentID: "logo.png"},
		{Name: strings.Repeat("ñ", 98) + ".txt", ContentType: "text/plain; charset=utf-8", Content: []byte{}},
	}
	for name, c := range map[string]struct {
		change func(e *email.Email)
		want   []part
	}{
		"all": {func(*email.Email) {}, []part{
			{" mixed related alternative", "text/plain", "", "", "", []byte("Thank you.")},
			{" mixed related alternative", "text/html", "", "", "", []byte(e.HTML)},
			{" mixed related", "image/png", "inline", "logo.png", "<logo.png>", logo},
			{" mixed", "application/pdf", "attachment", e.Files[0].Name, "", invoice},
			{" mixed", "text/plain", "attachment", e.Files[2].Name, "", []byte{}},
		}},
		"text and attachment": {func(e *email.Email) { e.HTML, e.Files = "", e.Files[:1] }, []part{
			{" mixed", "text/plain", "", "", "", []byte("Thank you.")},
			{" mixed", "application/pdf", "attachment", e.Files[0].Name, "", invoice},
		}},
		"HTML and its picture": {func(e *email.Email) { e.Text, e.Files = "", e.Files[1:2] }, []part{
			{" related", "text/html", "", "", "", []byte(e.HTML)},
			{" related", "image/png", "inline", "logo.png", "<logo.png>", logo},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			sent := e
			c.change(&sent)
			for range 2 { // the bytes are the same on each attempt
				_, err := sender.Send(context.Background(), sent)
				require.NoError(t, err)
				got := server.got()
				for line := range strings.SplitSeq(got[len(got)-1].content, "\r\n") {
					require.LessOrEqual(t, len(line), 998)
				}
				m := got[len(got)-1].message(t)
				contentType := m.Header.Get("Content-Type")
				kind, _, _ := strings.Cut(contentType, ";")
				require.Equal(t, c.want, leaves(t, " "+strings.TrimPrefix(kind, "multipart/"), contentType, m.Body))
			}
		})
	}
}

// A file is written in lines of 76 characters, whether or not it is large enough to be streamed.
func TestTheLinesOfAFile(t *testing.T) {
	server := startServer(t, false, nil)
	sender := plainSender(t, server.port)
	for i, size := range []int{57, 16 << 10, 16<<10 + 1, 57*1000 - 1, 57 * 1000, 57*1000 + 1} {
		e := mail()
		e.Files = []email.File{{Name: "a.pdf", ContentType: "application/pdf", Content: bytesOf(size)}}
		_, err := sender.Send(t.Context(), e)
		require.NoError(t, err)
		want := "\r\n\r\n"
		for line := range slices.Chunk(e.Files[0].Content, 57) {
			want += base64.StdEncoding.EncodeToString(line) + "\r\n"
		}
		require.True(t, strings.Contains(server.got()[i].content, want+"\r\n--"), size)
	}
}

func TestANameThatIsNotASCIIIsAlsoInTheContentType(t *testing.T) {
	server := startServer(t, false, nil)
	sender := plainSender(t, server.port)
	long := strings.Repeat("ñ", 98) + ".txt"
	for i, c := range []struct{ name, given, want string }{
		{"Rechnung für Ana.pdf", "application/pdf", "Rechnung für Ana.pdf"},
		{long, "text/plain; charset=utf-8", long},
		{"für.txt", "text/plain; username=ana", "für.txt"},
		{"für.pdf", "application/pdf; name=own.pdf", "own.pdf"},
		{"invoice.pdf", "application/pdf", ""},
	} {
		e := mail()
		e.Files = []email.File{{Name: c.name, ContentType: c.given, Content: []byte("x")}}
		_, err := sender.Send(t.Context(), e)
		require.NoError(t, err)

		header := regexp.MustCompile(`Content-Type: (` + c.given + `[ -~]*)\r\n`).
			FindStringSubmatch(server.got()[i].content)
		require.NotNil(t, header, c.name)
		_, parameters, err := mime.ParseMediaType(header[1])
		require.NoError(t, err)
		name, err := new(mime.WordDecoder).DecodeHeader(parameters["name"])
		require.NoError(t, err)
		require.Equal(t, c.want, name)
	}
}
