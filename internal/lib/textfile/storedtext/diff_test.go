package storedtext
import ("bytes";"io";"math/rand";"strings";"testing"
"github.com/creto-systems/creto/internal/lib/textfile"
old "github.com/creto-systems/creto/internal/lib/textfile/storedtext/old")
func TestDiff(t *testing.T){
 parts:=[]string{"\r","\n","\r","a","\x00","\x00","\xff\xfe","\xfe\xff","\ufeff","\ufffd","\xfd\xff","\xff\xfd","é","\xe9","\xd8","\xdc","a\x00","\x00a","\r\x00","\n\x00","\x00\r","\x00\x00","a\x00\x00\x00","\r\x00\x00\x00","\x00\x00\x00a","\x3d\xd8\x11\xdd","\x11","\x01","%PDF-","{\\rtf","PK\x03\x04","\x1f\x8b","🔑"}
 heads:=[]string{"","","\xff\xfe","\xfe\xff","\xff\xfe\x00\x00","\x00\x00\xfe\xff","\ufeff","a\x00b\x00","\x00a\x00b"}
 ok,strict:=0,0
 for i:=range 600000{
  s:=heads[rand.Intn(len(heads))]; h:=len(s)
  for range rand.Intn(7){s+=parts[rand.Intn(len(parts))]}
  if i%200==0 {s=s[:h]+strings.Repeat(s[h:],1500)}
  b:=[]byte(s)
  if w,g:=old.DecodeOrKeep(b),Decode(b);!bytes.Equal(w,g){t.Fatalf("%.80q: %.80q want %.80q",s,g,w)}
  w,err:=old.Decode("",b)
  if err==nil{ok++; if g,err:=io.ReadAll(NewReader("",bytes.NewReader(b)));err!=nil||!bytes.Equal(g,w){t.Fatalf("stream %.80q %v",s,err)}}
  g,e2:=textfile.Decode("",b)
  sig:=strings.HasPrefix(s,"%PDF")||strings.HasPrefix(s,"{\\rtf")||strings.HasPrefix(s,"PK")
  if e2==nil&&!sig{strict++; if err!=nil||!bytes.Equal(g,w){t.Fatalf("strict %.80q",s)}}
  if i%10==0 { g2,e3:=io.ReadAll(textfile.NewReader("",bytes.NewReader(b))); if e2==nil&&!bytes.Equal(g,g2)||(e2==nil)!=(e3==nil)||e2!=nil&&e2.Error()!=e3.Error(){t.Fatalf("reader %.80q %v %v",s,e2,e3)}}
 }
 t.Log(ok,strict)
}
func BenchmarkNew(b *testing.B){d:=bytes.Repeat([]byte("2026-01-01 10:00:00,1234,567\r\n"),100000);b.SetBytes(int64(len(d)));for b.Loop(){io.Copy(io.Discard,textfile.NewReader("",bytes.NewReader(d)))}}
func BenchmarkOld(b *testing.B){d:=bytes.Repeat([]byte("2026-01-01 10:00:00,1234,567\r\n"),100000);b.SetBytes(int64(len(d)));for b.Loop(){io.Copy(io.Discard,old.NewReader("",bytes.NewReader(d)))}}
