// An application with Jedis or Lettuce. ../__init__.py explains its input and output.
import com.google.gson.Gson;
import java.io.BufferedReader;
import java.io.FileInputStream;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;

public class Client {
  record Server(String host, int port) {}

  record Given(
      String client, String primary_name, String user, String password, boolean tls, String ca, List<Server> servers) {}

  record Request(
      String name, String workload, String script, boolean production, Given given, List<String> keys, List<String> values) {}

  /** One call of a workload. */
  interface Call {
    String make(String key, String value) throws Exception;
  }

  static final Gson JSON = new Gson();

  public static void main(String[] words) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    if (words[1].equals("serve")) {
      serve(words[0], input);
    } else {
      String workload = Map.of("write", "plain", "read", "read", "replica", "replicas").get(words[1]);
      Call call = start(words[0], new Request("", workload, "", false, JSON.fromJson(input, Given.class), null, null));
      for (String key : Arrays.copyOfRange(words, 2, words.length)) System.out.println(call.make(key, words[0]));
    }
    System.exit(0);
  }

  static Call start(String library, Request request) throws Exception {
    if (request.given.tls) trust(request.given.ca);
    return library.equals("jedis") ? WithJedis.start(request) : WithLettuce.start(request);
  }

  static void serve(String library, BufferedReader input) throws Exception {
    var calls = new ConcurrentHashMap<String, Call>();
    var threads = Executors.newCachedThreadPool();
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      Request request = JSON.fromJson(line, Request.class);
      threads.execute(() -> System.out.println(JSON.toJson(answer(library, request, calls))));
    }
  }

  static Map<String, Object> answer(String library, Request request, Map<String, Call> calls) {
    try {
      if (!calls.containsKey(request.name)) calls.put(request.name, start(library, request));
      var values = new ArrayList<String>();
      for (int index = 0; index < request.keys.size(); index++) {
        values.add(calls.get(request.name).make(request.keys.get(index), request.values.get(index)));
      }
      return Map.of("name", request.name, "values", values);
    } catch (Exception error) {
      return Map.of("name", request.name, "error", error.toString());
    }
  }

  static synchronized void trust(String ca) throws Exception {
    if (System.getProperty("javax.net.ssl.trustStore") != null) return;
    KeyStore store = KeyStore.getInstance("JKS");
    store.load(null, null);
    store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(new FileInputStream(ca)));
    Path file = Files.createTempFile("trust", ".jks");
    file.toFile().deleteOnExit();
    try (var stream = Files.newOutputStream(file)) {
      store.store(stream, "public".toCharArray());
    }
    System.setProperty("javax.net.ssl.trustStore", file.toString());
  }
}
