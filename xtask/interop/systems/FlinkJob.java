import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;

/** Submits an endless job to the Flink whose REST port is the argument. Flink's processes have this class on their class path. */
public class FlinkJob {
    public static void main(String[] arguments) throws Exception {
        var flink = StreamExecutionEnvironment.createRemoteEnvironment("127.0.0.1", Integer.parseInt(arguments[0]));
        flink.setParallelism(1).enableCheckpointing(1000);
        flink.fromSequence(0, Integer.MAX_VALUE).map(FlinkJob::slowly).sinkTo(new DiscardingSink<>());
        flink.executeAsync("sequence");
        System.exit(0);
    }

    private static Long slowly(Long number) throws InterruptedException {
        if (number == 0) {
            System.out.println("the sequence starts");
        }
        Thread.sleep(20);
        return number;
    }
}
