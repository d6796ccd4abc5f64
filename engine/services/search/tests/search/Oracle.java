// Answers with Lucene. Requests and answers end with the character 0, and the character 1 separates the parts of a request.
import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.lucene.analysis.Analyzer;
import org.apache.lucene.analysis.core.*;
import org.apache.lucene.analysis.standard.StandardAnalyzer;
import org.apache.lucene.document.*;
import org.apache.lucene.index.*;
import org.apache.lucene.queryparser.classic.*;
import org.apache.lucene.queryparser.simple.SimpleQueryParser;
import org.apache.lucene.search.*;
import org.apache.lucene.store.ByteBuffersDirectory;
import org.apache.lucene.util.automaton.*;

public class Oracle {
  static final Map<String, Analyzer> ANALYZERS =
      Map.of("simple", new SimpleAnalyzer(), "whitespace", new WhitespaceAnalyzer(), "standard", new StandardAnalyzer());
  static IndexWriter writer;
  static IndexSearcher searcher;

  public static void main(String[] arguments) throws Exception {
    writer = new IndexWriter(new ByteBuffersDirectory(), new IndexWriterConfig(ANALYZERS.get("standard")));
    StringBuilder answers = new StringBuilder();
    for (String request : new String(System.in.readAllBytes(), StandardCharsets.UTF_8).split("\0")) {
      try {
        answers.append(answer(request.split("\1", -1)));
      } catch (ParseException | IllegalArgumentException refused) {
        answers.append("refused");
      }
      answers.append('\0');
    }
    System.out.write(answers.toString().getBytes(StandardCharsets.UTF_8));
    System.out.flush();
  }

  static String answer(String[] parts) throws Exception {
    switch (parts[0]) {
      case "Classic":
        QueryParser classic = new QueryParser("field", ANALYZERS.get(parts[1]));
        classic.setDefaultOperator(parts[2].equals("And") ? QueryParser.Operator.AND : QueryParser.Operator.OR);
        classic.setAllowLeadingWildcard(parts[3].equals("true"));
        return classic.parse(parts[4]).toString("field");
      case "Simple":
        SimpleQueryParser simple = new SimpleQueryParser(ANALYZERS.get(parts[1]), "field");
        simple.setDefaultOperator(parts[2].equals("And") ? BooleanClause.Occur.MUST : BooleanClause.Occur.SHOULD);
        Query query = simple.parse(parts[4]);
        return query instanceof MatchNoDocsQuery ? "" : query.toString("field");
      case "match":
        CharacterRunAutomaton pattern = new CharacterRunAutomaton(new RegExp(parts[1]).toAutomaton());
        return Arrays.toString(Arrays.stream(parts).skip(2).filter(pattern::run).toArray());
      case "add":
        writer.addDocument(List.of(new TextField("text", parts[1], Field.Store.NO)));
        return "";
      default:
        if (searcher == null) searcher = new IndexSearcher(DirectoryReader.open(writer));
        Query asked = new QueryParser("text", ANALYZERS.get("standard")).parse(parts[1]);
        StringJoiner hits = new StringJoiner(",", "[" + searcher.count(asked) + ",[", "]]");
        for (ScoreDoc hit : searcher.search(asked, 10).scoreDocs) hits.add("[" + hit.doc + "," + hit.score + "]");
        return hits.toString();
    }
  }
}
