package email_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"io"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
	"testing/iotest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

// sendFiles sends a message with attachments, and gives what the sender got.
func sendFiles(t *testing.T, cfg email.Config, attachments ...email.Attachment) ([]email.File, error) {
	t.Helper()
	sender := &outgoing{}
	cfg.From, cfg.Sender = "orders@shop.example", sender
	if cfg.Render == nil {
		cfg.Render = rendering(email.Message{Subject: "s", HTML: "<p>h</p>", Attachments: attachments})
	}
	transport, err := email.New(cfg)
	require.NoError(t, err)
	_, err = transport.Send(context.Background(), delivery())
	if err != nil {
		require.Empty(t, sender.sent)
		return nil, err
	}
	return sender.sent[0].Files, nil
}

func opening(content, contentType string) email.Open {
	return func(context.Context, string) (io.ReadCloser, string, error) {
		return io.NopCloser(strings.NewReader(content)), contentType, nil
	}
}

func TestAttachments(t *testing.T) {
	files, err := sendFiles(t, email.Config{Open: email.Files(fstest.MapFS{
		"invoices/7.pdf": {Data: []byte("%PDF")}, "logo.png": {Data: []byte{0, 1}}, "empty.bin": {},
	})},
		email.Attachment{Ref: "invoices/7.pdf", Name: "Rechnung für Ana.pdf"},
		email.Attachment{Ref: "logo.png", ContentID: "logo.png"},
		email.Attachment{Ref: "empty.bin"},
		email.Attachment{Name: "data", Content: []byte("x"), ContentType: "Text/CSV; charset=utf-8"},
	)
	require.NoError(t, err)
	require.Equal(t, []email.File{
		{Name: "Rechnung für Ana.pdf", ContentType: "application/pdf", Content: []byte("%PDF")},
		{Name: "logo.png", ContentType: "image/png", Content: []byte{0, 1}, ContentID: "logo.png"},
		{Name: "empty.bin", ContentType: "application/octet-stream", Content: []byte{}},
		{Name: "data", ContentType: "text/csv; charset=utf-8", Content: []byte("x")},
	}, files)
	files, err = sendFiles(t, email.Config{Open: opening("x", "image/webp")}, email.Attachment{Ref: "a.png"})
	require.NoError(t, err)
	require.Equal(t, "image/webp", files[0].ContentType)
}

func TestAnEmailIsAttachedAsAPlainFile(t *testing.T) {
	const forwarded = "Subject: Hello\r\n\r\nHello\r\n"
	files, err := sendFiles(t, email.Config{Open: opening(forwarded, "message/rfc822")},
		email.Attachment{Ref: "a.eml"},
		email.Attachment{Name: "a.eml", Content: []byte(forwarded), ContentType: "Message/RFC822; charset=utf-8"},
	)
	require.NoError(t, err)
	want := email.File{Name: "a.eml", ContentType: "application/octet-stream", Content: []byte(forwarded)}
	require.Equal(t, []email.File{want, want}, files)
}

func TestAttachmentNamesAreCleaned(t *testing.T) {
	for name, want := range map[string]string{
		"../../etc/passwd": "passwd", `C:\temp\a.pdf`: "a.pdf", "a\r\nBcc: b@example.test": "a__Bcc_ b@example.test",
		`a"b.pdf`: "a_b.pdf", " .a.pdf. ": "a.pdf", "folder/": "attachment", "..": "attachment", "a\xff.pdf": "a_.pdf",
		"a\u202efdp.exe":                  "a_fdp.exe",
		strings.Repeat("ñ", 300) + ".pdf": strings.Repeat("ñ", 98) + ".pdf",
		strings.Repeat("a", 100) + "." + strings.Repeat("b", 200): strings.Repeat("a", 100) + "." +
			strings.Repeat("b", 99),
	} {
		files, err := sendFiles(t, email.Config{}, email.Attachment{Name: name, Content: []byte("x")})
		require.NoError(t, err)
		require.Equal(t, want, files[0].Name)
	}
}

func TestATemplateKeepsTheWholeNameOfAnAttachment(t *testing.T) {
	files := fstest.MapFS{
		"a.subject.txt": {Data: []byte("Hi")}, "a.txt": {Data: []byte("Hi")},
		"a.attachments.txt": {Data: []byte("base64 eA== as {{.name}}.pdf")},
	}
	for name, want := range map[string]string{
		"Invoice INV/2027/0002": "Invoice INV_2027_0002.pdf", `INV\\2`: "INV_2.pdf", "../../a": "_.._a.pdf",
	} {
		m, err := render(t, files, "a", `{"name":"`+name+`"}`)
		require.NoError(t, err)
		sent, err := sendFiles(t, email.Config{}, m.Attachments...)
		require.NoError(t, err)
		require.Equal(t, want, sent[0].Name)
	}
}

func TestAttachmentsThatCannotBeSent(t *testing.T) {
	ten := bytes.Repeat([]byte("x"), 10)
	folder := email.Files(fstest.MapFS{"a.pdf": {Data: ten}})
	content := func(a email.Attachment) []email.Attachment { a.Content = ten; return []email.Attachment{a} }
	failing := func(err error) email.Open {
		return func(context.Context, string) (io.ReadCloser, string, error) { return nil, "", err }
	}
	ref := []email.Attachment{{Ref: "a.pdf"}}
	permanent := func(category policy.Category, code string) policy.Failure {
		return policy.Failure{Category: category, Code: code, Class: policy.Permanent}
	}
	missing, tooLarge := permanent("payload", "attachment_missing"), permanent("payload", "attachment_too_large")
	badID, badType := permanent("template", "content_id"), permanent("payload", "content_type")
	unopened := policy.Failure{Category: policy.CategoryNetwork, Code: "attachment_open", Class: policy.Transient}
	own := policy.Failure{Category: policy.CategoryRateLimited, Code: "slow_down", RetryAfter: time.Second}
	for name, c := range map[string]struct {
		open        email.Open
		attachments []email.Attachment
		want        policy.Failure
	}{
		"no such file":    {folder, []email.Attachment{{Ref: "b.pdf"}}, missing},
		"out of the root": {folder, []email.Attachment{{Ref: "../a.pdf"}}, missing},
		"no content":      {folder, []email.Attachment{{Name: "a.pdf"}}, missing},
		"nil reader":      {failing(nil), ref, missing},
		"too large":       {opening(strings.Repeat("x", 16), ""), ref, tooLarge},
		"endless": {func(context.Context, string) (io.ReadCloser, string, error) {
			return io.NopCloser(neverEnding{}), "", nil
		}, ref, tooLarge},
		"too large together": {folder, append(content(email.Attachment{Name: "b"}), ref...), tooLarge},
		"too large content":  {nil, append(content(email.Attachment{}), content(email.Attachment{})...), tooLarge},
		"both":               {folder, content(email.Attachment{Ref: "a.pdf"}), permanent("template", "attachment")},
		"ref with a line":    {folder, []email.Attachment{{Ref: "a\nb"}}, permanent("template", "attachment")},
		"store is away":      {failing(errors.New("no route")), ref, unopened},
		"reader fails": {func(context.Context, string) (io.ReadCloser, string, error) {
			return io.NopCloser(iotest.ErrReader(errors.New("reset"))), "", nil
		}, ref, unopened},
		"a failure of its own": {
			failing(own), ref,
			policy.Failure{Category: own.Category, Code: own.Code, Class: policy.Transient, RetryAfter: time.Second},
		},
		"no Open": {nil, ref, policy.Failure{
			Category: policy.CategoryTemplate, Code: "attachment_without_open", Class: policy.Transient,
			RetryAfter: time.Minute,
		}},
		"id with a space":   {nil, content(email.Attachment{ContentID: "a b"}), badID},
		"id with a bracket": {nil, content(email.Attachment{ContentID: "a>\r\nX: y"}), badID},
		"type":              {nil, content(email.Attachment{ContentType: "pdf"}), badType},
		"type with a line":  {nil, content(email.Attachment{ContentType: "a/b\r\nX: y"}), badType},
		"composite type":    {nil, content(email.Attachment{ContentType: "multipart/mixed; boundary=x"}), badType},
		"type of Open":      {opening("x", "what?"), ref, badType},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := sendFiles(t, email.Config{Open: c.open, MaxAttachments: 15}, c.attachments...)
			f, _ := policy.AsFailure(err)
			require.Equal(t, c.want.Category, f.Category)
			require.Equal(t, c.want.Code, f.Code)
			require.Equal(t, c.want.Class, policy.Classify(err))
			require.Equal(t, c.want.RetryAfter, f.RetryAfter)
		})
	}
}

type neverEnding struct{}

func (neverEnding) Read(p []byte) (int, error) { return len(p), nil }

// A part of the HTML needs an HTML, and a name of its own.
func TestInlineAttachmentsBelongToTheHTML(t *testing.T) {
	inline := email.Attachment{Name: "a.png", Content: []byte("x"), ContentID: "a.png"}
	_, err := sendFiles(t, email.Config{}, inline, inline)
	requireFailure(t, err, policy.CategoryTemplate, "content_id")
	_, err = sendFiles(
		t,
		email.Config{
			Render: rendering(email.Message{Subject: "s", Text: "t", Attachments: []email.Attachment{inline}}),
		},
	)
	requireFailure(t, err, policy.CategoryTemplate, "content_id")
}

func TestMaxAttachments(t *testing.T) {
	_, err := email.New(
		email.Config{
			From: "a@shop.example", Render: rendering(email.Message{}), Sender: &outgoing{}, MaxAttachments: -1,
		},
	)
	require.ErrorIs(t, err, outbox.ErrInvalid)
	require.ErrorContains(t, err, "MaxAttachments is -1")
	large := email.Attachment{Name: "a", Content: make([]byte, email.DefaultMaxAttachments)}
	_, err = sendFiles(t, email.Config{}, large)
	require.NoError(t, err)
	large.Content = append(large.Content, 0)
	_, err = sendFiles(t, email.Config{}, large)
	requireFailure(t, err, policy.CategoryPayload, "attachment_too_large")
}

func TestOpenWhenContextEnds(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	transport, err := email.New(email.Config{
		From: "a@shop.example", Sender: &outgoing{},
		Render: rendering(email.Message{Subject: "s", Text: "t", Attachments: []email.Attachment{{Ref: "a"}}}),
		Open: func(ctx context.Context, _ string) (io.ReadCloser, string, error) {
			cancel()
			<-ctx.Done()
			return nil, "", ctx.Err()
		},
	})
	require.NoError(t, err)
	_, err = transport.Send(ctx, delivery())
	f, _ := policy.AsFailure(err)
	require.Equal(t, policy.CategoryTimeout, f.Category)
	require.False(t, f.OutcomeUnknown, "nothing was sent")
}

func TestTemplatesWithAttachments(t *testing.T) {
	files := folder("a.subject.txt", "s", "a.html", `<img src="cid:logo.png">`, "a.attachments.txt", `
# the invoice
invoices/{{.id}}.pdf as Invoice {{.id}}.pdf
{{if .gift}}terms/gift.pdf{{end}}
inline images/logo.png
inline base64 {{.ticket}} as ticket.png
`)
	ticket := base64.StdEncoding.EncodeToString([]byte{1, 2, 3})
	m, err := render(t, files, "a", `{"id":7,"gift":false,"ticket":"`+ticket+`"}`)
	require.NoError(t, err)
	require.Equal(t, []email.Attachment{
		{Ref: "invoices/7.pdf", Name: "Invoice 7.pdf"}, {Ref: "images/logo.png", ContentID: "logo.png"},
		{Content: []byte{1, 2, 3}, Name: "ticket.png", ContentID: "ticket.png"},
	}, m.Attachments)
	m, err = render(t, files, "a", `{"id":"7.pdf as a\nsecret","gift":true,"ticket":""}`)
	require.NoError(t, err)
	require.Equal(t, []email.Attachment{
		{Ref: "invoices/7.pdf as a\nsecret.pdf", Name: "Invoice 7.pdf as a\nsecret.pdf"}, {Ref: "terms/gift.pdf"},
		{Ref: "images/logo.png", ContentID: "logo.png"},
	}, m.Attachments, "no value adds a line, or ends the reference")

	for payload, code := range map[string]string{
		`{"id":7,"gift":false}`: "render", `{"id":null,"gift":false,"ticket":""}`: "render",
		`{"id":7,"gift":false,"ticket":"?"}`: "attachment_base64",
	} {
		_, err := sendFiles(t, email.Config{Render: func(context.Context, outbox.Delivery) (email.Message, error) {
			return render(t, files, "a", payload)
		}})
		f, _ := policy.AsFailure(err)
		require.Equal(t, code, f.Code)
		require.Equal(t, policy.Permanent, policy.Classify(err))
	}
	for list, says := range map[string]string{
		"{{.x": "line 1", "ok.pdf\n\na as {{.x": "line 3", "base64 {{.x}}": "needs a name",
		"{{range .x}}\n{{end}}": "line 1",
	} {
		_, err := email.Templates(folder("a.subject.txt", "s", "a.txt", "t", "a.attachments.txt", list))
		require.ErrorIs(t, err, outbox.ErrInvalid)
		require.ErrorContains(t, err, "a.attachments.txt: ")
		require.ErrorContains(t, err, says)
	}
}

func TestFilesOfNoFileSystem(t *testing.T) {
	_, _, err := email.Files(fstest.MapFS{})(context.Background(), "a")
	require.ErrorIs(t, err, fs.ErrNotExist)
	_, _, err = email.Files(fstest.MapFS{})(context.Background(), "/etc/passwd")
	require.ErrorIs(t, err, fs.ErrInvalid)
	_, _, err = email.Files(fstest.MapFS{"folder/a": {}})(context.Background(), "folder")
	require.ErrorIs(t, err, fs.ErrInvalid)
}

func TestAnInvitationHasOnlyTheMethodOfItsContentType(t *testing.T) {
	const invitation = "text/calendar; method=REQUEST"
	content := []byte("BEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nEND:VCALENDAR\r\n")
	files, err := sendFiles(t, email.Config{},
		email.Attachment{Name: "a.ics", Content: content},
		email.Attachment{Name: "b.ics", Content: content, ContentType: invitation})
	require.NoError(t, err)
	require.NotContains(t, files[0].ContentType, "method")
	require.Contains(t, files[1].ContentType, "method=REQUEST")
}
