<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="2" num_updates="0" admin_epoch="0">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair name="cluster-name" value="queues" id="cib-bootstrap-options-cluster-name"/>
        <nvpair name="stonith-enabled" value="false" id="cib-bootstrap-options-stonith-enabled"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="mq1">
        <instance_attributes id="mq1-instance_attributes">
          <nvpair name="room" value="a" id="mq1-instance_attributes-room"/>
        </instance_attributes>
      </node>
      <node id="2" uname="mq2">
        <instance_attributes id="mq2-instance_attributes">
          <nvpair name="room" value="a" id="mq2-instance_attributes-room"/>
        </instance_attributes>
      </node>
      <node id="3" uname="mq3">
        <instance_attributes id="mq3-instance_attributes">
          <nvpair name="room" value="b" id="mq3-instance_attributes-room"/>
        </instance_attributes>
      </node>
    </nodes>
    <resources>
      <primitive id="broker-ip" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="broker-ip-instance_attributes">
          <nvpair name="ip" value="10.77.1.120" id="broker-ip-instance_attributes-ip"/>
          <nvpair name="cidr_netmask" value="24" id="broker-ip-instance_attributes-cidr_netmask"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" timeout="20s" id="broker-ip-monitor-10s"/>
        </operations>
      </primitive>
      <primitive id="broker-http" class="ocf" provider="heartbeat" type="anything">
        <instance_attributes id="broker-http-instance_attributes">
          <nvpair name="binfile" value="/opt/app/bin/web" id="broker-http-instance_attributes-binfile"/>
          <nvpair name="cmdline_options" value="10.77.1.120" id="broker-http-instance_attributes-cmdline_options"/>
          <nvpair name="pidfile" value="/run/broker-http.pid" id="broker-http-instance_attributes-pidfile"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" timeout="60s" id="broker-http-monitor-10s"/>
        </operations>
      </primitive>
      <primitive id="cache-ip" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="cache-ip-instance_attributes">
          <nvpair name="ip" value="10.77.1.121" id="cache-ip-instance_attributes-ip"/>
          <nvpair name="cidr_netmask" value="24" id="cache-ip-instance_attributes-cidr_netmask"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" timeout="20s" id="cache-ip-monitor-10s"/>
        </operations>
      </primitive>
      <primitive id="cache-http" class="ocf" provider="heartbeat" type="anything">
        <instance_attributes id="cache-http-instance_attributes">
          <nvpair name="binfile" value="/opt/app/bin/web" id="cache-http-instance_attributes-binfile"/>
          <nvpair name="cmdline_options" value="10.77.1.121" id="cache-http-instance_attributes-cmdline_options"/>
          <nvpair name="pidfile" value="/run/cache-http.pid" id="cache-http-instance_attributes-pidfile"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" timeout="60s" id="cache-http-monitor-10s"/>
        </operations>
      </primitive>
      <primitive id="feed1-ip" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="feed1-ip-instance_attributes">
          <nvpair name="ip" value="10.77.1.123" id="feed1-ip-instance_attributes-ip"/>
          <nvpair name="cidr_netmask" value="24" id="feed1-ip-instance_attributes-cidr_netmask"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" timeout="20s" id="feed1-ip-monitor-10s"/>
        </operations>
      </primitive>
      <primitive id="feed1-read" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed1-read-monitor-30s"/>
        </operations>
      </primitive>
      <primitive id="feed1-read2" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed1-read2-monitor-30s"/>
        </operations>
      </primitive>
      <primitive id="feed1-write" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed1-write-monitor-30s"/>
        </operations>
        <meta_attributes id="feed1-write-meta_attributes">
          <nvpair name="migration-threshold" value="2" id="feed1-write-meta_attributes-migration-threshold"/>
        </meta_attributes>
      </primitive>
      <primitive id="feed1-http" class="ocf" provider="heartbeat" type="anything">
        <instance_attributes id="feed1-http-instance_attributes">
          <nvpair name="binfile" value="/opt/app/bin/web" id="feed1-http-instance_attributes-binfile"/>
          <nvpair name="cmdline_options" value="10.77.1.123" id="feed1-http-instance_attributes-cmdline_options"/>
          <nvpair name="pidfile" value="/run/feed1-http.pid" id="feed1-http-instance_attributes-pidfile"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" timeout="60s" id="feed1-http-monitor-10s"/>
        </operations>
      </primitive>
      <primitive id="feed2-ip" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="feed2-ip-instance_attributes">
          <nvpair name="ip" value="10.77.1.124" id="feed2-ip-instance_attributes-ip"/>
          <nvpair name="cidr_netmask" value="24" id="feed2-ip-instance_attributes-cidr_netmask"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" timeout="20s" id="feed2-ip-monitor-10s"/>
        </operations>
      </primitive>
      <primitive id="feed2-read" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed2-read-monitor-30s"/>
        </operations>
      </primitive>
      <primitive id="feed2-read2" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed2-read2-monitor-30s"/>
        </operations>
      </primitive>
      <primitive id="feed2-write" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed2-write-monitor-30s"/>
        </operations>
        <meta_attributes id="feed2-write-meta_attributes">
          <nvpair name="migration-threshold" value="2" id="feed2-write-meta_attributes-migration-threshold"/>
        </meta_attributes>
      </primitive>
      <primitive id="feed2-http" class="ocf" provider="heartbeat" type="anything">
        <instance_attributes id="feed2-http-instance_attributes">
          <nvpair name="binfile" value="/opt/app/bin/web" id="feed2-http-instance_attributes-binfile"/>
          <nvpair name="cmdline_options" value="10.77.1.124" id="feed2-http-instance_attributes-cmdline_options"/>
          <nvpair name="pidfile" value="/run/feed2-http.pid" id="feed2-http-instance_attributes-pidfile"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" timeout="60s" id="feed2-http-monitor-10s"/>
        </operations>
      </primitive>
      <primitive id="feed3-ip" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="feed3-ip-instance_attributes">
          <nvpair name="ip" value="10.77.1.125" id="feed3-ip-instance_attributes-ip"/>
          <nvpair name="cidr_netmask" value="24" id="feed3-ip-instance_attributes-cidr_netmask"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" timeout="20s" id="feed3-ip-monitor-10s"/>
        </operations>
      </primitive>
      <primitive id="feed3-read" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed3-read-monitor-30s"/>
        </operations>
      </primitive>
      <primitive id="feed3-read2" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed3-read2-monitor-30s"/>
        </operations>
      </primitive>
      <primitive id="feed3-write" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed3-write-monitor-30s"/>
        </operations>
        <meta_attributes id="feed3-write-meta_attributes">
          <nvpair name="migration-threshold" value="2" id="feed3-write-meta_attributes-migration-threshold"/>
        </meta_attributes>
      </primitive>
      <primitive id="feed3-http" class="ocf" provider="heartbeat" type="anything">
        <instance_attributes id="feed3-http-instance_attributes">
          <nvpair name="binfile" value="/opt/app/bin/web" id="feed3-http-instance_attributes-binfile"/>
          <nvpair name="cmdline_options" value="10.77.1.125" id="feed3-http-instance_attributes-cmdline_options"/>
          <nvpair name="pidfile" value="/run/feed3-http.pid" id="feed3-http-instance_attributes-pidfile"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" timeout="60s" id="feed3-http-monitor-10s"/>
        </operations>
      </primitive>
      <primitive id="feed4-ip" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="feed4-ip-instance_attributes">
          <nvpair name="ip" value="10.77.1.126" id="feed4-ip-instance_attributes-ip"/>
          <nvpair name="cidr_netmask" value="24" id="feed4-ip-instance_attributes-cidr_netmask"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" timeout="20s" id="feed4-ip-monitor-10s"/>
        </operations>
      </primitive>
      <primitive id="feed4-read" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed4-read-monitor-30s"/>
        </operations>
      </primitive>
      <primitive id="feed4-read2" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed4-read2-monitor-30s"/>
        </operations>
      </primitive>
      <primitive id="feed4-write" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed4-write-monitor-30s"/>
        </operations>
        <meta_attributes id="feed4-write-meta_attributes">
          <nvpair name="migration-threshold" value="2" id="feed4-write-meta_attributes-migration-threshold"/>
        </meta_attributes>
      </primitive>
      <primitive id="feed4-http" class="ocf" provider="heartbeat" type="anything">
        <instance_attributes id="feed4-http-instance_attributes">
          <nvpair name="binfile" value="/opt/app/bin/web" id="feed4-http-instance_attributes-binfile"/>
          <nvpair name="cmdline_options" value="10.77.1.126" id="feed4-http-instance_attributes-cmdline_options"/>
          <nvpair name="pidfile" value="/run/feed4-http.pid" id="feed4-http-instance_attributes-pidfile"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" timeout="60s" id="feed4-http-monitor-10s"/>
        </operations>
      </primitive>
      <primitive id="feed5-ip" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="feed5-ip-instance_attributes">
          <nvpair name="ip" value="10.77.1.127" id="feed5-ip-instance_attributes-ip"/>
          <nvpair name="cidr_netmask" value="24" id="feed5-ip-instance_attributes-cidr_netmask"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" timeout="20s" id="feed5-ip-monitor-10s"/>
        </operations>
      </primitive>
      <primitive id="feed5-read" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed5-read-monitor-30s"/>
        </operations>
      </primitive>
      <primitive id="feed5-read2" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed5-read2-monitor-30s"/>
        </operations>
      </primitive>
      <primitive id="feed5-write" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="feed5-write-monitor-30s"/>
        </operations>
        <meta_attributes id="feed5-write-meta_attributes">
          <nvpair name="migration-threshold" value="2" id="feed5-write-meta_attributes-migration-threshold"/>
        </meta_attributes>
      </primitive>
      <primitive id="feed5-http" class="ocf" provider="heartbeat" type="anything">
        <instance_attributes id="feed5-http-instance_attributes">
          <nvpair name="binfile" value="/opt/app/bin/web" id="feed5-http-instance_attributes-binfile"/>
          <nvpair name="cmdline_options" value="10.77.1.127" id="feed5-http-instance_attributes-cmdline_options"/>
          <nvpair name="pidfile" value="/run/feed5-http.pid" id="feed5-http-instance_attributes-pidfile"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="10s" timeout="60s" id="feed5-http-monitor-10s"/>
        </operations>
      </primitive>
      <clone id="broker-clone">
        <meta_attributes id="broker-clone-meta_attributes">
          <nvpair name="interleave" value="true" id="broker-clone-meta_attributes-interleave"/>
        </meta_attributes>
        <primitive id="broker" class="ocf" provider="heartbeat" type="Dummy">
          <operations>
            <op name="monitor" interval="10s" timeout="60s" id="broker-monitor-10s"/>
            <op name="start" interval="0s" timeout="90s" id="broker-start-0s"/>
          </operations>
        </primitive>
      </clone>
      <clone id="cache-clone">
        <meta_attributes id="cache-clone-meta_attributes">
          <nvpair name="interleave" value="true" id="cache-clone-meta_attributes-interleave"/>
        </meta_attributes>
        <primitive id="cache" class="ocf" provider="heartbeat" type="Dummy">
          <operations>
            <op name="monitor" interval="10s" timeout="60s" id="cache-monitor-10s"/>
            <op name="start" interval="0s" timeout="90s" id="cache-start-0s"/>
          </operations>
        </primitive>
      </clone>
    </resources>
    <constraints>
      <rsc_colocation id="broker-on-copy" score="INFINITY" rsc="broker-ip" with-rsc="broker-clone"/>
      <rsc_colocation id="broker-http-with-ip" score="INFINITY" rsc="broker-http" with-rsc="broker-ip"/>
      <rsc_order id="broker-copy-first" kind="Mandatory" first="broker-clone" first-action="start" then="broker-ip" then-action="start"/>
      <rsc_order id="broker-ip-first" kind="Mandatory" first="broker-ip" then="broker-http"/>
      <rsc_colocation id="cache-on-copy" score="INFINITY" rsc="cache-ip" with-rsc="cache-clone"/>
      <rsc_colocation id="cache-http-with-ip" score="INFINITY" rsc="cache-http" with-rsc="cache-ip"/>
      <rsc_order id="cache-copy-first" kind="Mandatory" first="cache-clone" first-action="start" then="cache-ip" then-action="start"/>
      <rsc_order id="cache-ip-first" kind="Mandatory" first="cache-ip" then="cache-http"/>
      <rsc_location id="broker-in-a" rsc="broker-ip">
        <rule score="100" id="broker-in-a-rule">
          <expression operation="eq" attribute="room" value="a" id="broker-in-a-rule-expression"/>
        </rule>
      </rsc_location>
      <rsc_colocation id="feed1-together" score="INFINITY">
        <resource_set id="feed1-together-0">
          <resource_ref id="feed1-ip"/>
          <resource_ref id="feed1-read"/>
          <resource_ref id="feed1-read2"/>
          <resource_ref id="feed1-write"/>
          <resource_ref id="feed1-http"/>
        </resource_set>
      </rsc_colocation>
      <rsc_order id="feed1-in-turn" kind="Mandatory">
        <resource_set id="feed1-in-turn-0">
          <resource_ref id="feed1-ip"/>
        </resource_set>
        <resource_set require-all="false" sequential="false" id="feed1-in-turn-1">
          <resource_ref id="feed1-read"/>
          <resource_ref id="feed1-read2"/>
        </resource_set>
        <resource_set id="feed1-in-turn-2">
          <resource_ref id="feed1-write"/>
          <resource_ref id="feed1-http"/>
        </resource_set>
      </rsc_order>
      <rsc_order id="broker-before-feed1" kind="Mandatory" first="broker-clone" first-action="start" then="feed1-ip" then-action="start"/>
      <rsc_colocation id="feed2-together" score="INFINITY">
        <resource_set id="feed2-together-0">
          <resource_ref id="feed2-ip"/>
          <resource_ref id="feed2-read"/>
          <resource_ref id="feed2-read2"/>
          <resource_ref id="feed2-write"/>
          <resource_ref id="feed2-http"/>
        </resource_set>
      </rsc_colocation>
      <rsc_order id="feed2-in-turn" kind="Mandatory">
        <resource_set id="feed2-in-turn-0">
          <resource_ref id="feed2-ip"/>
        </resource_set>
        <resource_set require-all="false" sequential="false" id="feed2-in-turn-1">
          <resource_ref id="feed2-read"/>
          <resource_ref id="feed2-read2"/>
        </resource_set>
        <resource_set id="feed2-in-turn-2">
          <resource_ref id="feed2-write"/>
          <resource_ref id="feed2-http"/>
        </resource_set>
      </rsc_order>
      <rsc_order id="broker-before-feed2" kind="Mandatory" first="broker-clone" first-action="start" then="feed2-ip" then-action="start"/>
      <rsc_colocation id="feed3-together" score="INFINITY">
        <resource_set id="feed3-together-0">
          <resource_ref id="feed3-ip"/>
          <resource_ref id="feed3-read"/>
          <resource_ref id="feed3-read2"/>
          <resource_ref id="feed3-write"/>
          <resource_ref id="feed3-http"/>
        </resource_set>
      </rsc_colocation>
      <rsc_order id="feed3-in-turn" kind="Mandatory">
        <resource_set id="feed3-in-turn-0">
          <resource_ref id="feed3-ip"/>
        </resource_set>
        <resource_set require-all="false" sequential="false" id="feed3-in-turn-1">
          <resource_ref id="feed3-read"/>
          <resource_ref id="feed3-read2"/>
        </resource_set>
        <resource_set id="feed3-in-turn-2">
          <resource_ref id="feed3-write"/>
          <resource_ref id="feed3-http"/>
        </resource_set>
      </rsc_order>
      <rsc_order id="broker-before-feed3" kind="Mandatory" first="broker-clone" first-action="start" then="feed3-ip" then-action="start"/>
      <rsc_colocation id="feed4-together" score="INFINITY">
        <resource_set id="feed4-together-0">
          <resource_ref id="feed4-ip"/>
          <resource_ref id="feed4-read"/>
          <resource_ref id="feed4-read2"/>
          <resource_ref id="feed4-write"/>
          <resource_ref id="feed4-http"/>
        </resource_set>
      </rsc_colocation>
      <rsc_order id="feed4-in-turn" kind="Mandatory">
        <resource_set id="feed4-in-turn-0">
          <resource_ref id="feed4-ip"/>
        </resource_set>
        <resource_set require-all="false" sequential="false" id="feed4-in-turn-1">
          <resource_ref id="feed4-read"/>
          <resource_ref id="feed4-read2"/>
        </resource_set>
        <resource_set id="feed4-in-turn-2">
          <resource_ref id="feed4-write"/>
          <resource_ref id="feed4-http"/>
        </resource_set>
      </rsc_order>
      <rsc_order id="broker-before-feed4" kind="Mandatory" first="broker-clone" first-action="start" then="feed4-ip" then-action="start"/>
      <rsc_colocation id="feed5-together" score="INFINITY">
        <resource_set id="feed5-together-0">
          <resource_ref id="feed5-ip"/>
          <resource_ref id="feed5-read"/>
          <resource_ref id="feed5-read2"/>
          <resource_ref id="feed5-write"/>
          <resource_ref id="feed5-http"/>
        </resource_set>
      </rsc_colocation>
      <rsc_order id="feed5-in-turn" kind="Mandatory">
        <resource_set id="feed5-in-turn-0">
          <resource_ref id="feed5-ip"/>
        </resource_set>
        <resource_set require-all="false" sequential="false" id="feed5-in-turn-1">
          <resource_ref id="feed5-read"/>
          <resource_ref id="feed5-read2"/>
        </resource_set>
        <resource_set id="feed5-in-turn-2">
          <resource_ref id="feed5-write"/>
          <resource_ref id="feed5-http"/>
        </resource_set>
      </rsc_order>
      <rsc_order id="broker-before-feed5" kind="Mandatory" first="broker-clone" first-action="start" then="feed5-ip" then-action="start"/>
      <rsc_colocation id="feeds-apart" score="-INFINITY" rsc="feed2-ip" with-rsc="feed1-ip"/>
      <rsc_location id="feed5-in-a" rsc="feed5-ip">
        <rule score="-INFINITY" id="feed5-in-a-rule">
          <expression operation="ne" attribute="room" value="a" id="feed5-in-a-rule-expression"/>
        </rule>
      </rsc_location>
    </constraints>
    <rsc_defaults>
      <meta_attributes id="rsc-options">
        <nvpair name="resource-stickiness" value="200" id="rsc-options-resource-stickiness"/>
      </meta_attributes>
    </rsc_defaults>
    <op_defaults>
      <meta_attributes id="op-options">
        <nvpair name="timeout" value="120s" id="op-options-timeout"/>
      </meta_attributes>
    </op_defaults>
  </configuration>
  <status/>
</cib>
