<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="2" num_updates="0" admin_epoch="0">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair name="cluster-name" value="web" id="cib-bootstrap-options-cluster-name"/>
        <nvpair name="stonith-enabled" value="true" id="cib-bootstrap-options-stonith-enabled"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="web1"/>
      <node id="2" uname="web2"/>
      <node id="3" uname="web3"/>
    </nodes>
    <resources>
      <primitive id="fence-vms" class="stonith" type="fence_virsh">
        <instance_attributes id="fence-vms-instance_attributes">
          <nvpair name="ip" value="10.77.1.250" id="fence-vms-instance_attributes-ip"/>
          <nvpair name="username" value="fence" id="fence-vms-instance_attributes-username"/>
          <nvpair name="pcmk_host_map" value="web1:web1;web2:web2;web3:web3" id="fence-vms-instance_attributes-pcmk_host_map"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="fence-vms-monitor-60s"/>
        </operations>
      </primitive>
      <primitive id="sitemap" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="30s" timeout="60s" id="sitemap-monitor-30s"/>
        </operations>
      </primitive>
      <group id="database">
        <primitive id="db-fs" class="ocf" provider="heartbeat" type="Filesystem">
          <instance_attributes id="db-fs-instance_attributes">
            <nvpair name="device" value="/dev/disk/by-label/webdb" id="db-fs-instance_attributes-device"/>
            <nvpair name="directory" value="/srv/db-fs" id="db-fs-instance_attributes-directory"/>
            <nvpair name="fstype" value="ext4" id="db-fs-instance_attributes-fstype"/>
          </instance_attributes>
          <operations>
            <op name="start" interval="0s" timeout="60s" id="db-fs-start-0s"/>
            <op name="stop" interval="0s" timeout="60s" id="db-fs-stop-0s"/>
            <op name="monitor" interval="20s" timeout="40s" id="db-fs-monitor-20s"/>
          </operations>
        </primitive>
        <primitive id="db-ip" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="db-ip-instance_attributes">
            <nvpair name="ip" value="10.77.1.110" id="db-ip-instance_attributes-ip"/>
            <nvpair name="cidr_netmask" value="24" id="db-ip-instance_attributes-cidr_netmask"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="db-ip-monitor-10s"/>
          </operations>
        </primitive>
        <primitive id="db-server" class="lsb" type="/opt/app/init/database">
          <operations>
            <op name="monitor" interval="15s" timeout="30s" id="db-server-monitor-15s"/>
          </operations>
          <meta_attributes id="db-server-meta_attributes">
            <nvpair name="migration-threshold" value="3" id="db-server-meta_attributes-migration-threshold"/>
            <nvpair name="failure-timeout" value="10min" id="db-server-meta_attributes-failure-timeout"/>
          </meta_attributes>
        </primitive>
        <primitive id="db-backup" class="ocf" provider="heartbeat" type="Dummy">
          <operations>
            <op name="monitor" interval="30s" timeout="60s" id="db-backup-monitor-30s"/>
          </operations>
        </primitive>
      </group>
      <group id="shop">
        <primitive id="shop-cache" class="ocf" provider="heartbeat" type="Filesystem">
          <instance_attributes id="shop-cache-instance_attributes">
            <nvpair name="device" value="shop" id="shop-cache-instance_attributes-device"/>
            <nvpair name="directory" value="/srv/shop-cache" id="shop-cache-instance_attributes-directory"/>
            <nvpair name="fstype" value="tmpfs" id="shop-cache-instance_attributes-fstype"/>
          </instance_attributes>
          <operations>
            <op name="start" interval="0s" timeout="60s" id="shop-cache-start-0s"/>
            <op name="stop" interval="0s" timeout="60s" id="shop-cache-stop-0s"/>
            <op name="monitor" interval="20s" timeout="40s" id="shop-cache-monitor-20s"/>
          </operations>
        </primitive>
        <primitive id="shop-ip" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="shop-ip-instance_attributes">
            <nvpair name="ip" value="10.77.1.111" id="shop-ip-instance_attributes-ip"/>
            <nvpair name="cidr_netmask" value="24" id="shop-ip-instance_attributes-cidr_netmask"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="shop-ip-monitor-10s"/>
          </operations>
        </primitive>
        <primitive id="shop-php" class="ocf" provider="heartbeat" type="Dummy">
          <operations>
            <op name="monitor" interval="30s" timeout="60s" id="shop-php-monitor-30s"/>
          </operations>
        </primitive>
        <primitive id="shop-http" class="ocf" provider="heartbeat" type="anything">
          <instance_attributes id="shop-http-instance_attributes">
            <nvpair name="binfile" value="/opt/app/bin/web" id="shop-http-instance_attributes-binfile"/>
            <nvpair name="cmdline_options" value="10.77.1.111" id="shop-http-instance_attributes-cmdline_options"/>
            <nvpair name="pidfile" value="/run/shop-http.pid" id="shop-http-instance_attributes-pidfile"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="60s" id="shop-http-monitor-10s"/>
          </operations>
        </primitive>
      </group>
      <group id="blog">
        <primitive id="blog-cache" class="ocf" provider="heartbeat" type="Filesystem">
          <instance_attributes id="blog-cache-instance_attributes">
            <nvpair name="device" value="blog" id="blog-cache-instance_attributes-device"/>
            <nvpair name="directory" value="/srv/blog-cache" id="blog-cache-instance_attributes-directory"/>
            <nvpair name="fstype" value="tmpfs" id="blog-cache-instance_attributes-fstype"/>
          </instance_attributes>
          <operations>
            <op name="start" interval="0s" timeout="60s" id="blog-cache-start-0s"/>
            <op name="stop" interval="0s" timeout="60s" id="blog-cache-stop-0s"/>
            <op name="monitor" interval="20s" timeout="40s" id="blog-cache-monitor-20s"/>
          </operations>
        </primitive>
        <primitive id="blog-ip" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="blog-ip-instance_attributes">
            <nvpair name="ip" value="10.77.1.112" id="blog-ip-instance_attributes-ip"/>
            <nvpair name="cidr_netmask" value="24" id="blog-ip-instance_attributes-cidr_netmask"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="blog-ip-monitor-10s"/>
          </operations>
        </primitive>
        <primitive id="blog-php" class="ocf" provider="heartbeat" type="Dummy">
          <operations>
            <op name="monitor" interval="30s" timeout="60s" id="blog-php-monitor-30s"/>
          </operations>
        </primitive>
        <primitive id="blog-http" class="ocf" provider="heartbeat" type="anything">
          <instance_attributes id="blog-http-instance_attributes">
            <nvpair name="binfile" value="/opt/app/bin/web" id="blog-http-instance_attributes-binfile"/>
            <nvpair name="cmdline_options" value="10.77.1.112" id="blog-http-instance_attributes-cmdline_options"/>
            <nvpair name="pidfile" value="/run/blog-http.pid" id="blog-http-instance_attributes-pidfile"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="60s" id="blog-http-monitor-10s"/>
          </operations>
        </primitive>
      </group>
      <group id="api">
        <primitive id="api-cache" class="ocf" provider="heartbeat" type="Filesystem">
          <instance_attributes id="api-cache-instance_attributes">
            <nvpair name="device" value="api" id="api-cache-instance_attributes-device"/>
            <nvpair name="directory" value="/srv/api-cache" id="api-cache-instance_attributes-directory"/>
            <nvpair name="fstype" value="tmpfs" id="api-cache-instance_attributes-fstype"/>
          </instance_attributes>
          <operations>
            <op name="start" interval="0s" timeout="60s" id="api-cache-start-0s"/>
            <op name="stop" interval="0s" timeout="60s" id="api-cache-stop-0s"/>
            <op name="monitor" interval="20s" timeout="40s" id="api-cache-monitor-20s"/>
          </operations>
        </primitive>
        <primitive id="api-ip" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="api-ip-instance_attributes">
            <nvpair name="ip" value="10.77.1.113" id="api-ip-instance_attributes-ip"/>
            <nvpair name="cidr_netmask" value="24" id="api-ip-instance_attributes-cidr_netmask"/>
            <nvpair name="iflabel" value="api" id="api-ip-instance_attributes-iflabel"/>
            <nvpair name="nic" value="eth0" id="api-ip-instance_attributes-nic"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="api-ip-monitor-10s"/>
          </operations>
        </primitive>
        <primitive id="api-php" class="ocf" provider="heartbeat" type="Dummy">
          <operations>
            <op name="monitor" interval="30s" timeout="60s" id="api-php-monitor-30s"/>
          </operations>
        </primitive>
        <primitive id="api-http" class="ocf" provider="heartbeat" type="anything">
          <instance_attributes id="api-http-instance_attributes">
            <nvpair name="binfile" value="/opt/app/bin/web" id="api-http-instance_attributes-binfile"/>
            <nvpair name="cmdline_options" value="10.77.1.113" id="api-http-instance_attributes-cmdline_options"/>
            <nvpair name="pidfile" value="/run/api-http.pid" id="api-http-instance_attributes-pidfile"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="60s" id="api-http-monitor-10s"/>
          </operations>
        </primitive>
      </group>
      <clone id="gateway-clone">
        <primitive id="gateway" class="ocf" provider="pacemaker" type="ping">
          <instance_attributes id="gateway-instance_attributes">
            <nvpair name="host_list" value="10.77.1.250" id="gateway-instance_attributes-host_list"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" id="gateway-monitor-10s"/>
          </operations>
        </primitive>
      </clone>
      <clone id="logs-clone">
        <meta_attributes id="logs-clone-meta_attributes">
          <nvpair name="interleave" value="true" id="logs-clone-meta_attributes-interleave"/>
        </meta_attributes>
        <primitive id="logs" class="ocf" provider="heartbeat" type="Dummy">
          <operations>
            <op name="monitor" interval="30s" timeout="60s" id="logs-monitor-30s"/>
          </operations>
        </primitive>
      </clone>
    </resources>
    <constraints>
      <rsc_location id="shop-prefers" rsc="shop" score="50" node="web2"/>
      <rsc_order id="db-before-shop" kind="Mandatory" first="database" then="shop"/>
      <rsc_location id="shop-connected" rsc="shop">
        <rule score="-INFINITY" boolean-op="or" id="shop-connected-rule">
          <expression operation="not_defined" attribute="pingd" id="shop-connected-rule-expression"/>
          <expression operation="lte" attribute="pingd" type="number" value="0" id="shop-connected-rule-expression-0"/>
        </rule>
      </rsc_location>
      <rsc_location id="blog-prefers" rsc="blog" score="50" node="web3"/>
      <rsc_order id="db-before-blog" kind="Mandatory" first="database" then="blog"/>
      <rsc_location id="blog-connected" rsc="blog">
        <rule score="-INFINITY" boolean-op="or" id="blog-connected-rule">
          <expression operation="not_defined" attribute="pingd" id="blog-connected-rule-expression"/>
          <expression operation="lte" attribute="pingd" type="number" value="0" id="blog-connected-rule-expression-0"/>
        </rule>
      </rsc_location>
      <rsc_location id="api-prefers" rsc="api" score="50" node="web1"/>
      <rsc_order id="db-before-api" kind="Mandatory" first="database" then="api"/>
      <rsc_location id="api-connected" rsc="api">
        <rule score="-INFINITY" boolean-op="or" id="api-connected-rule">
          <expression operation="not_defined" attribute="pingd" id="api-connected-rule-expression"/>
          <expression operation="lte" attribute="pingd" type="number" value="0" id="api-connected-rule-expression-0"/>
        </rule>
      </rsc_location>
      <rsc_colocation id="sitemap-with-blog" score="INFINITY" rsc="sitemap" with-rsc="blog"/>
      <rsc_order id="blog-before-sitemap" kind="Mandatory" first="blog" then="sitemap"/>
      <rsc_location id="db-prefers" rsc="database" score="100" node="web1"/>
      <rsc_colocation id="shop-likes-api" score="10" rsc="shop" with-rsc="api"/>
    </constraints>
    <rsc_defaults>
      <meta_attributes id="rsc-options">
        <nvpair name="resource-stickiness" value="100" id="rsc-options-resource-stickiness"/>
      </meta_attributes>
    </rsc_defaults>
    <op_defaults>
      <meta_attributes id="op-options">
        <nvpair name="timeout" value="120s" id="op-options-timeout"/>
      </meta_attributes>
    </op_defaults>
    <alerts>
      <alert id="mail" path="/usr/share/pacemaker/alerts/alert_smtp.sh">
        <recipient id="mail-recipient-1" value="oncall@example.org"/>
      </alert>
    </alerts>
  </configuration>
  <status/>
</cib>
